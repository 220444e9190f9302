"""Cues: what a member has just done, or which rare state it has just reached.

The rules (sim.rules) see both from outside, so the shipped code has no counters. Ambushes react to them. Each rare
state is the reason for a guard in the shipped code: a guard is tested only by the seeds that reach its state.
"""

from collections import Counter
from collections.abc import Callable
from enum import StrEnum

from sim.trace import Trace


class MemberAction(StrEnum):
    START = "start"
    CAMPAIGN = "campaign"
    VOTE = "vote"
    ELECTION = "election"
    APPEND = "append"
    COMMIT = "commit"
    READ = "read"
    FORWARD = "forwarded proposal"
    CHANGE_APPEND = "append of a membership change"
    CHANGE_APPLY = "applied membership change"
    SNAPSHOT_SAVE = "saved snapshot"
    SNAPSHOT_SEND = "sent snapshot"
    SNAPSHOT_RECEIVE = "received snapshot"
    KEEP_ALIVE = "keep-alive"
    LEASE_DECISION = "expiry or checkpoint"
    COMPACTION = "compaction"


class Rare(StrEnum):
    LONGER_BUT_OLDER_LOG = "a candidate has a longer but older log"
    SHORTER_LOG = "a candidate has a shorter log of the same term"
    SECOND_CANDIDATE = "a second candidate asks for the vote of a term"
    VOTE_AFTER_RESTART = "a restarted voter is asked again in the term of its vote"
    VOTE_UNDER_A_LEADER = "a vote is requested while the leader is active"
    LATE_VOTE = "a vote arrives after its election"
    PRE_VOTE_AT_CANDIDATE = "a pre-vote arrives during the real election"

    OLD_LEADER = "a message of a replaced leader arrives"
    LATE_ACKNOWLEDGEMENT = "a leader gets an acknowledgement of an earlier term"
    APPEND_AFTER_CONFLICT = "an append follows an entry of another term"
    REPLACED_ENTRIES = "an append replaces entries"
    REPLACED_WRITE = "an append replaces entries that are being written"
    REPEATED_APPEND = "an append ends before the end of a matching log"
    COMMIT_BEYOND_APPEND = "a commit index covers entries after the end of its append"
    OLD_ENTRY_ON_QUORUM = "an uncommitted entry of an earlier term is on a quorum"
    COMMIT_WITHOUT_LEADER = "an entry commits before it is on the leader's disk"

    SNAPSHOT_OF_MATCHING_LOG = "a snapshot meets a matching log"
    SNAPSHOT_OF_OTHER_LOG = "a snapshot meets a conflicting log"
    OLD_SNAPSHOT = "a snapshot is older than the commit index"
    SNAPSHOT_BEFORE_APPLY = "a snapshot arrives while entries wait to be applied"
    SNAPSHOT_DURING_SNAPSHOT = "a snapshot arrives while another is saved or installed"
    SNAPSHOT_WITHOUT_ROOM = "a snapshot meets a full disk"
    DISK_FAILURE = "a write or a sync fails"
    SPILLED_ENTRIES = "a follower needs entries that have left the memory"

    TWO_CHANGES = "a membership change is proposed while another is in flight"
    INHERITED_CHANGE = "a new leader has an unapplied membership change"
    UNAPPLIED_CHANGE = "a follower ends a turn with a committed change that is not applied"
    ELECTION_BEFORE_CHANGE = "an election is due while such a change is not applied"
    SECOND_CHANGE_WRITE = "a change is written before the commit of the one before"
    FOUNDING_WRITE = "a late founder writes the founding entries"
    REMOVED_LEADER = "a leader applies its own removal"
    UNSYNCED_REMOVAL = "a removal is applied before its commit is on disk"

    RESTART_WITH_CHANGE = "a restart finds a membership change that its store lacks"
    RESTART_WITH_TORN_CHANGES = "a restart finds two changes after the WAL's commit index"
    RESTART_WITH_TORN_FOUNDING = "a restart finds founding entries without their commit index"
    RESTART_BEFORE_COMMIT = "a restart finds the store ahead of the WAL's commit index"
    RESTART_IN_INSTALL = "a restart finds a snapshot that is not installed"
    RESTART_WITH_TORN_RECORD = "a restart finds a torn record"
    RESTART_IN_COMPACTION = "a restart finds an unfinished compaction"
    REBUILD = "a restart rebuilds the store from the log"

    READ_BEFORE_FIRST_COMMIT = "a read reaches a leader before its first commit"
    READ_AT_OLD_LEADER = "a read reaches a replaced leader"
    READ_OF_LEARNER = "a learner asks for a read"
    LATE_CONFIRMATION = "a confirmation of a read arrives in a later term"
    READ_WITHOUT_ROOM = "a read waits for memory"
    READ_BEFORE_APPLY = "a read is confirmed before its index is applied"

    RETRY = "a lost proposal is retried"
    LATE_PROPOSAL = "a proposal arrives in a later term"

    RENEWAL_AT_OLD_LEADER = "a replaced leader renews a lease"
    REVOCATION_AFTER_ELECTION = "a lease is revoked while a replaced leader may renew it"
    LATE_RENEWAL = "a confirmation is so late that it shortens a TTL"
    RENEWAL_AFTER_EXPIRY = "a keep-alive meets a lease that has expired and is not revoked"
    CHECKPOINT_RESET = "a keep-alive meets a checkpoint"
    INHERITED_CHECKPOINT = "a new leader has a lease with a checkpoint"

    HALF_APPLIED_ENTRY = "a turn ends, and a write is half applied"
    OUTDATED_LOGIN = "permissions change while a request waits"
    WATCH_OF_FUTURE = "a watch begins at a revision that its member lacks"
    WATCH_OF_COMPACTED = "a watch begins at a compacted revision"
    PROGRESS_WHILE_BEHIND = "a stream that is behind asks for progress"
    COMPACTION_BEFORE_WATCH = "a compaction passes a watch that is behind"
    WATCH_LOSES_HISTORY = "a watch loses the history that it has held"
    SNAPSHOT_UNDER_WATCH = "a snapshot replaces a store that is watched"


type Cue = MemberAction | Rare


class Cues:
    """Counts the rare states of a run, and passes each cue to `listener`, with the id of its member."""

    def __init__(self, trace: Trace) -> None:
        self._trace = trace
        self._last: dict[int, Rare] = {}  # by member
        self.rare_counts: Counter[Rare] = Counter()
        self.listener: Callable[[int, Cue], None] = lambda member, cue: None

    def give(self, member: int, cue: Cue) -> None:
        if isinstance(cue, Rare):
            self.rare_counts[cue] += 1
            if self._last.get(member) is not cue:  # a state may last for many turns
                self._last[member] = cue
                self._trace.add(member, "rare", cue)
        self.listener(member, cue)
