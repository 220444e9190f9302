"""The state of one raft node, with its changes of role and its outbox.

Other modules handle the messages; each of them takes this object: `election`, `proposals`, `replication`, `following`,
`reads`, `transfer`, `reconfiguration`. `step` chooses among them.

Rules
  * term never decreases; within a term, vote changes only from none to a member.
  * Messages leave in order. A durable response confirms something about our disk (an acknowledged append, a granted
    vote). It goes to `messages_after_append`, and leaves after everything that had to be written by then is written.
  * Only durable responses may be sent to ourselves.

Upstream: raft/raft.go.
"""

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import Entry, HardState, Message
from etcdkit.raft.config import RaftConfig
from etcdkit.raft.constants import (
    CANDIDATE,
    DURABLE_RESPONSES,
    FOLLOWER,
    LEADER,
    MESSAGE_NAMES,
    MSG_PROP,
    NO_MEMBER,
    PRE_CANDIDATE,
    ROLE_NAMES,
    TERMLESS_MESSAGES,
    VOTE_MESSAGES,
)
from etcdkit.raft.log import RaftLog
from etcdkit.raft.read_only import ReadOnly, ReadState
from etcdkit.raft.sizes import NO_LIMIT
from etcdkit.raft.tracker import Tracker


class Raft:
    """See the top of the file."""

    __slots__ = (
        "id",
        "config",
        "logger",
        "term",
        "vote",
        "role",
        "leader_id",
        "is_learner",
        "log",
        "tracker",
        "messages",
        "messages_after_append",
        "read_only",
        "read_states",
        "pending_reads",
        "transferee",
        "pending_conf_index",
        "acknowledged_index",
        "uncommitted_size",
        "election_elapsed",
        "heartbeat_elapsed",
        "randomized_election_timeout",
    )

    def __init__(self, config: RaftConfig, log: RaftLog, tracker: Tracker) -> None:
        self.id = config.id
        self.config = config
        self.logger = config.logger
        self.term = 0
        self.vote = NO_MEMBER
        self.role = FOLLOWER
        self.leader_id = NO_MEMBER
        self.is_learner = False
        self.log = log
        self.tracker = tracker
        self.messages: list[Message] = []
        self.messages_after_append: list[Message] = []
        self.read_only = ReadOnly()
        self.read_states: list[ReadState] = []
        # Reads deferred until this leader commits an entry of its own term: before that, its commit index may be old.
        self.pending_reads: list[Message] = []
        self.transferee = NO_MEMBER  # Target of a leader transfer; proposals are dropped meanwhile.
        # As leader: index of the last conf change in our log. No other is accepted until it is applied. May be too
        # high, never too low.
        self.pending_conf_index = 0
        self.acknowledged_index = 0  # As follower: the last index that we acknowledged to this term's leader.
        self.uncommitted_size = 0  # Bytes of data proposed and not committed; counted only if there is a limit.
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        self.randomized_election_timeout = config.election_tick

    # State

    def hard_state(self) -> HardState:
        return HardState(self.term, self.vote, self.log.committed)

    def load_hard_state(self, state: HardState) -> None:
        """Continue from the hard state of the last run.

        Its commit index may be lower than what a snapshot or the state machine shows to be committed: it is written
        without a sync of its own, or not at all.
        """
        if state.commit > self.log.last_index:
            raise InvariantError(
                f"{self.id:x} state.commit {state.commit} is out of range [{self.log.committed}, {self.log.last_index}]"
            )
        self.log.committed = max(self.log.committed, state.commit)
        self.term = state.term
        self.vote = state.vote

    def is_promotable(self) -> bool:
        """Return whether this node may become leader: it is a voter, and no snapshot waits to be installed."""
        progress = self.tracker.progress.get(self.id)
        return progress is not None and not progress.is_learner and not self.log.has_snapshot_pending()

    def has_committed_in_term(self) -> bool:
        return self.log.term_or_zero(self.log.committed) == self.term

    def describe_last(self) -> str:
        return f"logterm: {self.log.last_term()}, index: {self.log.last_index}"

    # The outbox

    def send(self, message: Message) -> None:
        """Put `message` into the outbox. Sender and term default to this node's."""
        kind = message.type
        if not message.from_:
            message.from_ = self.id
        if kind in VOTE_MESSAGES:
            if not message.term:
                raise InvariantError(f"term should be set when sending {MESSAGE_NAMES[kind]}")
        else:
            if message.term and kind != MSG_PROP:  # a proposer may bind its proposal to a term
                raise InvariantError(f"term should not be set when sending {MESSAGE_NAMES[kind]} (was {message.term})")
            if kind not in TERMLESS_MESSAGES:
                message.term = self.term
        if kind in DURABLE_RESPONSES:
            self.messages_after_append.append(message)
            return
        if message.to == self.id:
            raise InvariantError(f"{MESSAGE_NAMES[kind]} should not be sent to ourselves")
        self.messages.append(message)

    # Changes of role

    def reset(self, term: int) -> None:
        """Reset the state that belongs to one term and one role."""
        if self.term != term:
            self.term = term
            self.vote = NO_MEMBER
        self.leader_id = NO_MEMBER
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        self.reset_randomized_election_timeout()
        self.transferee = NO_MEMBER
        self.pending_conf_index = 0
        self.acknowledged_index = 0
        self.uncommitted_size = 0
        self.read_only = ReadOnly()
        self.pending_reads = []
        self._reset_tracker()

    def _reset_tracker(self) -> None:
        tracker = self.tracker
        tracker.reset_votes()
        last_index = self.log.last_index
        for member, progress in tracker.progress.items():
            tracker.progress[member] = tracker.new_progress(
                match=last_index if member == self.id else 0, next=last_index + 1, is_learner=progress.is_learner
            )

    def reset_randomized_election_timeout(self) -> None:
        """Draw from [election_tick, 2 * election_tick): random timeouts avoid repeated split votes (paper 5.2)."""
        ticks = self.config.election_tick
        self.randomized_election_timeout = ticks + self.config.rng.randrange(ticks)

    def become_follower(self, term: int, leader_id: int) -> None:
        self.reset(term)
        self.leader_id = leader_id
        self.role = FOLLOWER
        self.logger.info(f"{self.id:x} became follower at term {self.term}")

    def become_pre_candidate(self) -> None:
        """Campaign without a new term, so that a lost election does not disturb the cluster (thesis 9.6)."""
        self._check_not_leading()
        self.tracker.reset_votes()
        self.leader_id = NO_MEMBER
        self.role = PRE_CANDIDATE
        self.logger.info(f"{self.id:x} became pre-candidate at term {self.term}")

    def become_candidate(self) -> None:
        self._check_not_leading()
        self.reset(self.term + 1)
        self.vote = self.id
        self.role = CANDIDATE
        self.logger.info(f"{self.id:x} became candidate at term {self.term}")

    def become_leader(self) -> None:
        if self.role == FOLLOWER:
            raise InvariantError(f"{self.id:x} cannot go from follower to leader")
        self.reset(self.term)
        self.leader_id = self.id
        self.role = LEADER
        own = self.tracker.progress[self.id]
        own.become_replicate()
        own.is_recently_active = True
        # Entries of an earlier leader may include an unapplied conf change. Assume that they do: it is safe, and ends
        # soon.
        self.pending_conf_index = self.log.last_index

    def _check_not_leading(self) -> None:
        if self.role == LEADER:
            raise InvariantError(f"{self.id:x} cannot go from leader to candidate")

    def abort_transfer(self) -> None:
        self.transferee = NO_MEMBER

    # Flow control of proposals

    def maybe_add_uncommitted(self, size: int) -> bool:
        """Count `size` more bytes of proposals; return False if that exceeds the limit. A first one always passes."""
        limit = self.config.max_uncommitted_size
        if limit >= NO_LIMIT:
            return True
        if self.uncommitted_size > 0 and size > 0 and self.uncommitted_size + size > limit:
            return False
        self.uncommitted_size += size
        return True

    def subtract_uncommitted(self, entries: list[Entry]) -> None:
        if self.uncommitted_size:
            size = sum([len(entry.data) for entry in entries])
            # Entries of an earlier leadership were never counted.
            self.uncommitted_size = max(0, self.uncommitted_size - size)

    def check_invariants(self) -> None:
        """Raise unless log, tracker and role are consistent. For tests and the simulator: it reads the log's tail."""
        self.log.check_invariants()
        self.tracker.check_invariants()
        self.read_only.check_invariants()
        if self.role == LEADER and self.leader_id != self.id:
            raise InvariantError(f"{self.id:x} leads, but takes {self.leader_id:x} for the leader")
        if self.role in (CANDIDATE, PRE_CANDIDATE) and self.leader_id != NO_MEMBER:
            raise InvariantError(f"{ROLE_NAMES[self.role]} {self.id:x} has leader {self.leader_id:x}")
        if self.role == LEADER and self.vote not in (NO_MEMBER, self.id):
            raise InvariantError(f"{self.id:x} leads term {self.term} having voted for {self.vote:x}")
        if self.role != LEADER and self.transferee != NO_MEMBER:
            raise InvariantError(f"{ROLE_NAMES[self.role]} {self.id:x} hands over to {self.transferee:x}")
        # Check the unstable tail only: the log may begin with a snapshot that was made by hand, with a term that this
        # node never had.
        tail = self.log.unstable.tail
        if tail and tail[-1].term > self.term:
            raise InvariantError(f"log of term {tail[-1].term} in term {self.term}")
