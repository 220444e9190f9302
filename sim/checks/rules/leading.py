"""What a candidate and a leader may do, by the messages that they have really received.

Rules
  * A candidate is a voter, has applied each membership change that it knows to be committed, and describes its log
    truthfully.
  * With pre-vote, it raises its term only if a quorum has agreed, or the leader has told it to. Without pre-vote,
    only after an election timeout without a leader: a suspicion must not cost a term.
  * A leader has the votes of a quorum, in its term.
  * It commits only what a quorum has acknowledged in its term. Its own copy counts once it is on disk.
  * It assumes of a follower only what that one has acknowledged, and sends it no commit index beyond that by heartbeat.
  * It appends a membership change only after it has applied all earlier ones.
  * It steps down within two election timeouts after it has last heard from a quorum.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry, Message
from etcdkit.raft.constants import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    MSG_APP,
    MSG_APP_RESP,
    MSG_HEARTBEAT,
    MSG_HEARTBEAT_RESP,
    MSG_PRE_VOTE_RESP,
    MSG_TIMEOUT_NOW,
    MSG_VOTE,
    MSG_VOTE_RESP,
)
from sim.checks.rules.configurations import is_quorum
from sim.checks.rules.member import ObservedMember
from sim.faults.cues import MemberAction, Rare
from sim.world.network import describe


@dataclass(slots=True, kw_only=True)
class LedTerm:
    term: int = 0
    first_index: int = 0
    last_index: int = 0  # the entries up to here are checked
    committed: int = 0
    acknowledged: dict[int, int] = field(default_factory=dict)  # index by follower
    ticks: int = 0
    heard_at: dict[int, int] = field(default_factory=dict)  # tick by follower
    period_began: int = 0  # a transfer and a change of members give the followers new time


class LeaderRules:
    """See the top of the file. `led` is the last term that this process has led."""

    def __init__(self, member: ObservedMember, on_appended: Callable[[Entry], None]) -> None:
        self._member = member
        self._raft = member.raft
        self._history = member.context.history
        self._on_appended = on_appended
        self._votes: set[tuple[int, int]] = set()  # term and voter
        self._pre_votes: set[tuple[int, int]] = set()
        self._told_to_campaign = 0  # in this term
        self.silent_ticks = 0  # since a leader's last message
        self._campaign = (0, FOLLOWER)  # the last term and role that were checked
        self.led = LedTerm()

    def note_received(self, message: Message) -> None:
        """Call it before the member handles the message."""
        led = self.led
        if message.type in (MSG_APP_RESP, MSG_HEARTBEAT_RESP) and message.term == led.term:
            led.heard_at[message.from_] = led.ticks
        elif message.type in (MSG_APP, MSG_HEARTBEAT) and message.term >= self._raft.term:
            self.silent_ticks = 0
        if message.reject:
            return
        if message.type == MSG_VOTE_RESP:
            self._votes.add((message.term, message.from_))
        elif message.type == MSG_PRE_VOTE_RESP:
            self._pre_votes.add((message.term, message.from_))
        elif message.type == MSG_TIMEOUT_NOW:
            self._told_to_campaign = max(self._told_to_campaign, message.term)
        elif message.type == MSG_APP_RESP and message.term == led.term:
            led.acknowledged[message.from_] = max(led.acknowledged.get(message.from_, 0), message.index)
            if led.committed < message.index < led.first_index and self._is_on_quorum(message.index):
                self._member.give(Rare.OLD_ENTRY_ON_QUORUM)

    def look(self) -> None:
        """Check what has happened since the last call. Call it before anything leaves, and before the voters change."""
        raft = self._raft
        if raft.role == LEADER:
            if raft.term != self.led.term:
                self._check_election()
            if raft.log.last_index != self.led.last_index:
                self._check_appended()
            # A single member commits first, and syncs before anything leaves.
            if raft.log.committed != self.led.committed and not self._member.server.backend.is_wal_unsynced:
                self._check_commit()
        elif raft.role != FOLLOWER and self._campaign != (raft.term, raft.role):
            self._campaign = (raft.term, raft.role)
            self._check_candidate()
            if raft.role == CANDIDATE and self._told_to_campaign != raft.term - 1:
                self._check_new_term()

    def note_clock_jump(self) -> None:
        """The simulator lets the member campaign now."""
        self.silent_ticks = self._raft.config.election_tick

    def _check_new_term(self) -> None:
        raft = self._raft
        if not raft.config.pre_vote:
            if self.silent_ticks < raft.config.election_tick and not self._member.server._is_only_voter:
                self._member.fail(f"has raised its term {self.silent_ticks} ticks after a message of its leader")
            return
        # As upstream, a late pre-vote for the term before counts, too.
        voters = {voter for term, voter in self._pre_votes if term >= raft.term - 1}
        if not is_quorum(voters | {raft.id}, self._member.voters):
            self._member.fail(f"has raised its term with the pre-votes of {sorted(voters)}")

    def _check_candidate(self) -> None:
        member, log = self._member, self._raft.log
        if self._raft.id not in member.voters or log.unstable.snapshot is not None:
            member.fail("campaigns, but is no voter or waits for a snapshot")
        changes = member.list_changes(member.server.raft.applied_index)
        if changes and changes[0] <= log.committed:
            member.fail(f"campaigns before it has applied the committed membership change {changes[0]}")

    def _check_election(self) -> None:
        member, raft, log = self._member, self._raft, self._raft.log
        self._history.note_leader(raft)
        self._check_candidate()
        voters = {voter for term, voter in self._votes if term == raft.term}
        if not (member.durable.has_voted(raft.term, raft.id) and is_quorum(voters | {raft.id}, member.voters)):
            member.fail(f"leads with the votes of {sorted(voters)} among {sorted(member.voters)}, or without its own")
        self._history.configurations.check_overlap(raft.id, member.voters, self._history.find_committed(raft.term))
        last = log.last_index
        while log.term(last) == raft.term:
            last -= 1
        self._history.logs.note_term(raft.term, last + 1, log.term(last))
        self.led = LedTerm(term=raft.term, first_index=last + 1, last_index=last, committed=log.committed)
        member.give(MemberAction.ELECTION)
        if member.list_changes(member.server.raft.applied_index):
            member.give(Rare.INHERITED_CHANGE)

    def _check_appended(self) -> None:
        member, log, led = self._member, self._raft.log, self.led
        if log.last_index < led.last_index:
            member.fail(f"leads, and drops its entries after {log.last_index}")
        for entry in log.slice(led.last_index + 1, log.last_index + 1):
            if entry.type != ENTRY_NORMAL:
                changes = member.list_changes(member.server.raft.applied_index)
                if changes[0] < entry.index:
                    member.fail(f"appends the membership change {entry.index} before it has applied {changes[0]}")
            self._on_appended(entry)
        led.last_index = log.last_index

    def _check_commit(self) -> None:
        member, raft = self._member, self._raft
        index = self.led.committed = raft.log.committed
        self._history.note_leader(raft)
        if not self._is_on_quorum(index):
            member.fail(f"commits {index}; voters {sorted(member.voters)}, acknowledged {self.led.acknowledged}")
        self._history.configurations.check_overlap(raft.id, member.voters, index)
        member.give(MemberAction.COMMIT)
        if member.durable.last_index < index:
            member.give(Rare.COMMIT_WITHOUT_LEADER)

    def _is_on_quorum(self, index: int) -> bool:
        holders = [follower for follower, acknowledged in self.led.acknowledged.items() if acknowledged >= index]
        if self._member.durable.has_held(index, self._history.logs.find_term(self.led.term, index)):
            holders.append(self._raft.id)
        return is_quorum(holders, self._member.voters)

    def on_tick(self) -> None:
        member, raft, led = self._member, self._raft, self.led
        self.silent_ticks += 1
        if raft.role != LEADER or raft.term != led.term or not raft.config.check_quorum or raft.id not in member.voters:
            return
        led.ticks += 1
        if raft.transferee:
            led.period_began = led.ticks
        since = led.ticks - 2 * raft.config.election_tick - 1
        active = [follower for follower, tick in led.heard_at.items() if tick >= since]
        if led.period_began < since and not is_quorum([raft.id, *active], member.voters):
            member.fail(f"still leads, and has heard only from {active} for two election timeouts")

    def check_progress(self) -> None:
        member, raft = self._member, self._raft
        if raft.role != LEADER:
            return
        for other, progress in raft.tracker.progress.items():
            known = member.durable.last_index if other == raft.id else self.led.acknowledged.get(other, 0)
            if progress.match > known:
                member.fail(f"assumes that {other} has {progress.match} on disk, and knows only of {known}")

    def check_sent(self, message: Message) -> None:
        member, raft, logs = self._member, self._raft, self._history.logs
        if message.type == MSG_APP:
            if message.log_term != logs.find_term(message.term, message.index):
                member.fail(f"sends an append that does not describe its log: {describe(message)}")
            logs.check_entries(raft.id, message.log_term, message.entries)
        elif message.type == MSG_HEARTBEAT and message.term == self.led.term:
            if message.commit > self.led.acknowledged.get(message.to, 0):
                member.fail(f"sends a commit index that its follower may not have: {describe(message)}")
        elif message.type == MSG_VOTE and (message.term, CANDIDATE) == (raft.term, raft.role):
            if (message.index, message.log_term) != (raft.log.last_index, raft.log.term(raft.log.last_index)):
                member.fail(f"asks for a vote with another log than its own: {describe(message)}")
