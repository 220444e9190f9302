"""Checks raft's safety while a cluster runs, on a history that all its members share.

    votes         a member grants one vote in a term                               (basis of election safety)
    leaders       a term has at most one leader                                    (election safety)
    entries       all members apply the same entry at an index                     (state machine safety)
    results       all members get the same result for an entry
    requests      no request is applied at two indexes, although lost ones are retried
    snapshots     an installed one has the term and the v2 keys of its index
    new leader    has all entries that leaders of earlier terms committed          (leader completeness)
    commits       older entries are committed only with one of the leader's term   (raft paper, figure 8)
    WAL           holds no commit index that no leader committed: a restart applies up to it without asking
    logs          if two entries have the same index and term, they and all entries before them are equal (log matching)

It also holds the records that the rules of all members share (sim.rules).
A violation raises InvariantError with both contradicting values.
"""

from bisect import bisect_left
from collections.abc import Callable
from typing import NamedTuple

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import ENTRY_NORMAL, ConfState, Entry, Message
from etcdkit.raft.constants import MSG_VOTE_RESP
from etcdkit.raft.raft import Raft
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.state.apply.applier import Result
from etcdkit.state.apply.v2_requests import V2Answer
from sim.checks.rules.access import AccessRecords
from sim.checks.rules.attempts import Attempts
from sim.checks.rules.configurations import Configurations
from sim.checks.rules.logs import LeaderLogs
from sim.checks.rules.promises import LeasePromises
from sim.checks.rules.states import StateSummaries
from sim.checks.rules.withdrawals import Sighting
from sim.workloads.requests import OwnRequest, read_own_request

type V2Tree = dict[str, str | None]


class BegunRound(NamedTuple):
    """The moment at which a member began a round of reads."""

    event: int
    time: float
    committed: int


class SharedHistory:
    """Shared history of a run: the votes, leaders, commits and applied entries of all members."""

    def __init__(self, clock: Callable[[], float] = lambda: 0.0) -> None:
        """`clock` returns the virtual time."""
        self._clock = clock
        self._votes: dict[tuple[int, int], int] = {}  # (member, term) -> candidate
        self._leaders: dict[int, int] = {}  # term -> member
        self._forgotten_terms: dict[int, int] = {}  # member -> the newest term that it may have led unknowingly
        self._commits: dict[int, int] = {}  # term -> its leader's commit index at its election
        self._entries: list[Entry] = [Entry()]  # Invariant: entry i has index i; at least one member applied it.
        self._committed: list[int] = [0]  # terms of the committed entries, by index
        self._committed_in: list[int] = [0]  # terms of the leaders that committed them. Invariant: never falls.
        self._answers: dict[int, tuple[int, bytes]] = {}  # index -> result of the state machine
        self._v2_trees: list[V2Tree] = [{}]  # after each of `_entries`
        self._request_indexes: dict[tuple[int, bytes], int] = {}  # (request id, data) -> index
        self.authors: dict[int, int] = {}  # request id -> operation number
        # Request id, entry, and time of the first member that applied it; in log order.
        self._order: list[tuple[int, Entry, float]] = []
        self.newest_leader_term = 0
        self.logs = LeaderLogs()
        self.configurations = Configurations()
        self.attempts = Attempts()
        self.states = StateSummaries()
        self.access = AccessRecords()
        self.streams: set[Sighting] = set()
        self.promises = LeasePromises()
        self.read_rounds: dict[tuple[int, bytes], BegunRound] = {}  # by member and context

    @property
    def committed_index(self) -> int:
        return len(self._committed) - 1

    @property
    def committed_term(self) -> int:
        return self._committed[-1]

    def find_committed(self, before_term: int) -> int:
        """Return the last index that was committed in an earlier term."""
        return bisect_left(self._committed_in, before_term) - 1

    def is_founding(self, index: int) -> bool:
        """Return whether the founders have written the entry at this index, and no leader."""
        return index < len(self._committed) and self._committed[index] == 1

    def find_leader(self, term: int) -> int:
        return self._leaders.get(term, 0)

    @property
    def last_index(self) -> int:
        return len(self._entries) - 1

    def list_applied(self, after: int) -> list[Entry]:
        return self._entries[after + 1 :]

    @property
    def has_had_leader(self) -> bool:
        return bool(self._leaders)

    @property
    def order(self) -> list[int | OwnRequest]:
        """What took effect, in log order: the numbers of operations, and the requests that members made themselves."""
        found: list[int | OwnRequest] = []
        for request_id, entry, time in self._order:
            number = self.authors.get(request_id)
            request = read_own_request(entry, time) if number is None else number
            if request is not None:
                found.append(request)
        return found

    def note_restored(self, cluster: NewCluster) -> None:
        """Begin after the founding entries: a restore has them in its snapshot, so no member applies them."""
        for entry in cluster.entries():
            self._committed.append(entry.term)
            self._committed_in.append(entry.term)
            self.note_applied(cluster.member_id, entry, 0, None)
            voters = ConfState([member.id for member in cluster.members[: entry.index]])
            self.configurations.note_change(cluster.member_id, entry, voters)

    def note_message(self, message: Message) -> None:
        """Check an outgoing vote: a member grants only one in a term."""
        if message.type != MSG_VOTE_RESP or message.reject:
            return
        self._note_vote(message.from_, message.term, message.to)

    def forget_votes(self) -> None:
        """All disks were lost before there was a leader. The next cluster has the same member ids, and votes anew."""
        self._votes.clear()

    def forget_member(self, member: int) -> None:
        """It has lost a part of its log, and will go on under its old ID: without its votes and its terms."""
        self._votes = {key: candidate for key, candidate in self._votes.items() if key[0] != member}
        self._forgotten_terms[member] = self.newest_leader_term

    def _note_vote(self, member: int, term: int, candidate: int) -> None:
        known = self._votes.setdefault((member, term), candidate)
        if known != candidate:
            raise InvariantError(f"{member} voted in term {term} for {known} and for {candidate}")

    def note_leader(self, raft: Raft) -> None:
        """Check a leader: it is the only one of its term, and has all entries that were committed in earlier terms."""
        known = self._leaders.get(raft.term)
        if known == raft.id:
            self._check_commit(raft)
            return
        if known is not None:
            raise InvariantError(f"term {raft.term} has two leaders, {known} and {raft.id}")
        self._leaders[raft.term] = raft.id
        self.newest_leader_term = max(self.newest_leader_term, raft.term)
        self._commits[raft.term] = raft.log.committed
        self._note_vote(raft.id, raft.term, raft.id)
        # Later terms do not count: a candidate that was paused may still win its old term, without their entries.
        index = self.find_committed(raft.term)
        if index >= raft.log.first_index() - 1 and raft.log.term_or_zero(index) != self._committed[index]:
            raise InvariantError(
                f"{raft.id} leads term {raft.term} without entry {index} of term {self._committed[index]}, "
                f"which was committed in term {self._committed_in[index]}"
            )

    def check_start(self, member: int, term: int) -> None:
        """Check the term that a member finds on its disk: it must not be able to win a term twice."""
        for led, leader in self._leaders.items():
            if leader == member and led > max(term, self._forgotten_terms.get(member, 0)):
                raise InvariantError(f"{member} led term {led}, and starts again in term {term}")

    def note_commits(self, raft: Raft) -> None:
        """Record and check a commit index. The leader reports it first: the other members learn it from the leader."""
        committed = raft.log.committed
        for index in range(len(self._committed), committed + 1):
            self._committed.append(raft.log.term(index))
            self._committed_in.append(max(raft.term, self._committed_in[-1]))
        self.check_committed(raft.id, committed, raft.log.term(committed))

    def check_committed(self, member: int, index: int, term: int) -> None:
        """Raise unless the cluster committed the entry that the member, or its WAL, takes for committed."""
        if index >= len(self._committed):
            raise InvariantError(
                f"{member} takes {index} for committed, the cluster committed {len(self._committed) - 1}"
            )
        if term != self._committed[index]:
            raise InvariantError(
                f"{member} takes entry {index} of term {term} for committed, the cluster committed that of term "
                f"{self._committed[index]}"
            )

    def _check_commit(self, raft: Raft) -> None:
        committed = raft.log.committed
        if committed > self._commits[raft.term] and raft.log.term_or_zero(committed) != raft.term:
            raise InvariantError(
                f"{raft.id} leads term {raft.term} and committed {committed} of term {raft.log.term_or_zero(committed)}"
            )

    def note_applied(
        self, member: int, entry: Entry, request_id: int, result: Result | None, v2_tree: V2Tree | None = None
    ) -> None:
        """Check an applied entry.

        `result` is None if it has none, as an entry that is replayed after a restart. `v2_tree` is None if the entry
        cannot have changed it.
        """
        index = entry.index
        if index < len(self._entries):
            if self._entries[index] != entry:
                raise InvariantError(f"{member} applied {entry}, others {self._entries[index]}")
        elif index == len(self._entries):
            copy = Entry(entry.term, entry.index, entry.type, entry.data)
            self._entries.append(copy)
            self._v2_trees.append(self._v2_trees[-1] if v2_tree is None else v2_tree)
            if entry.type == ENTRY_NORMAL and request_id:
                self._check_applied_once(entry, request_id)
                self.attempts.note_applied(entry)
                self._order.append((request_id, copy, self._clock()))
        else:
            raise InvariantError(f"{member} applied entry {index} after {self.last_index}")
        if result is not None:
            self._note_answer(member, index, result)

    def _check_applied_once(self, entry: Entry, request_id: int) -> None:
        first = self._request_indexes.setdefault((request_id, entry.data), entry.index)
        if first != entry.index:
            raise InvariantError(f"request {request_id:x} was applied twice, at {first} and at {entry.index}")

    def check_installed(self, member: int, index: int, term: int, v2_tree: V2Tree) -> None:
        """Check the state that a member has from a snapshot."""
        expected = self._entries[index].term, self._v2_trees[index]
        if (term, v2_tree) != expected:
            raise InvariantError(
                f"{member} installed snapshot {index} with term and v2 keys {(term, v2_tree)} instead of {expected}"
            )

    def _note_answer(self, member: int, index: int, result: Result) -> None:
        if isinstance(result, EtcdError):
            answer = (0, type(result).__name__.encode())
        elif isinstance(result, V2Answer):
            # A restart builds the v2 tree again from the log, while the store's revision is already newer.
            answer = (0, repr(result.outcome).encode())
        else:
            answer = (result.revision, result.body)
        known = self._answers.setdefault(index, answer)
        if known != answer:
            raise InvariantError(f"entry {index} gave {answer} on {member}, {known} elsewhere")


def check_logs_match(first: MemoryStorage, second: MemoryStorage) -> None:
    """Raise unless both logs are equal up to the last index at which they have the same term."""
    start = max(first.first_index(), second.first_index())
    end = min(first.last_index(), second.last_index()) + 1
    if start >= end:
        return
    mine, theirs = first.entries(start, end), second.entries(start, end)
    same = [position for position in range(len(mine)) if mine[position].term == theirs[position].term]
    if same and mine[: same[-1] + 1] != theirs[: same[-1] + 1]:
        raise InvariantError(f"logs agree on the term of index {start + same[-1]}, but not on all before it")
