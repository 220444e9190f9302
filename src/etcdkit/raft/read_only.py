"""Queue of reads that wait until a quorum confirms that this node still leads.

    queue:  [ctx1 ctx2 ctx3]      a heartbeat carries the newest context;
                                  a member that answers it confirms that read and all earlier ones

Rules
  * A context is in the queue at most once; a second request with the same context changes nothing.
  * `index` is the commit index at the time of the request: a linearizable read must see at least that.

Upstream: raft/read_only.go. Thesis 6.4.
"""

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import Message


class ReadState:
    """The answer to one read_index: serve the read once `index` is applied."""

    __slots__ = ("index", "context")

    def __init__(self, index: int, context: bytes) -> None:
        self.index = index
        self.context = context

    def __repr__(self) -> str:
        return f"ReadState(index={self.index}, context={self.context!r})"


class PendingRead:
    """One read that waits for a quorum."""

    __slots__ = ("request", "context", "index", "witnesses", "is_race")

    def __init__(self, request: Message, context: bytes, index: int, witnesses: set[int], is_race: bool) -> None:
        self.request = request
        self.context = context  # of its heartbeats
        self.index = index
        self.witnesses = witnesses  # see raft.reads
        self.is_race = is_race  # all members were asked, to find the fastest


class ReadOnly:
    """See the top of the file. The dict keeps the order of the requests."""

    __slots__ = ("_pending", "_count", "fastest")

    def __init__(self) -> None:
        self._pending: dict[bytes, PendingRead] = {}
        self._count = 0
        self.fastest: set[int] = set()  # the quorum that has won the last race; empty if another race is due

    @property
    def is_empty(self) -> bool:
        return not self._pending

    def new_context(self) -> bytes:
        """Return a context that no heartbeat of this term has had."""
        self._count += 1
        return b"%d" % self._count

    def add(self, read: PendingRead) -> None:
        self._pending.setdefault(read.context, read)

    def acknowledge(self, member: int, context: bytes) -> list[PendingRead]:
        """Record that `member` answered a heartbeat with `context`; return the reads that it is a witness for."""
        reads: list[PendingRead] = []
        if context in self._pending:
            for waiting, read in self._pending.items():
                read.witnesses.add(member)
                reads.append(read)
                if waiting == context:
                    break
        return reads

    def remove(self, read: PendingRead) -> None:
        del self._pending[read.context]

    def newest_context(self) -> bytes:
        """Return the context that confirms the most reads, or b"" if there are none."""
        return next(reversed(self._pending), b"")

    def check_invariants(self) -> None:
        index = 0
        for pending in self._pending.values():
            if pending.index < index:
                raise InvariantError(f"read at {pending.index} waits after one at {index}")
            index = pending.index
