"""The interfaces of the raft loop: what it calls in the other parts of a server."""

from collections.abc import Callable
from typing import Protocol

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.server.consensus.effects import Write
from etcdkit.state.apply.applier import Result


class Requests(Protocol):
    """The proposals that wait for raft. `server.requests.service` implements it."""

    def on_results(self, results: list[tuple[int, Result | None]]) -> None:
        """Requests were applied: (request id, response to the proposer)."""

    def is_wanted(self, request_id: int) -> bool:
        """Return whether a caller still waits for this request."""


class ReadRounds(Protocol):
    """The linearizable reads that wait for raft. `server.requests.reads` implements it."""

    def close_read_round(self) -> bytes | None:
        """Begin a ReadIndex round for the reads that wait. Return its context, or None if no read waits."""

    def on_reads_confirmed(self, context: bytes, index: int) -> None:
        """Reads of the round `context` may be answered once `index` is applied."""


class LoopListener(Protocol):
    """The owner of the raft loop: `server.server`."""

    def after_turn(self, applied_index: int) -> bool:
        """All entries that can be applied now are applied.

        Return whether to call it after the next turn, too, even if that one only replicates.
        """

    def on_leader_change(self, leader_id: int, *, is_self: bool) -> None: ...

    def on_conf_change(self, entry: Entry) -> None: ...

    def on_pause(self, work: str, seconds: float) -> None:
        """A turn was long, because of `work`."""

    def on_failure(self, error: BaseException) -> None: ...


class EntryApplier(Protocol):
    """Applies committed entries to the state machine."""

    def apply_entry(self, entry: Entry, /) -> tuple[int, Result | None] | None:
        """Apply one normal entry; return its request id and the response to its proposer.

        None: the entry is not finished; call again with the same entry in the next turn.
        """


class MessageSender(Protocol):
    """The way to the other members."""

    def send(self, messages: list[Message], /) -> None:
        """Send without waiting. A message that cannot be sent now is dropped and reported."""


class SnapshotExchange(Protocol):
    """Sends snapshots, and installs received ones. `server.snapshot.snapshots` implements it."""

    def send(self, message: Message, /) -> None:
        """Send the state to a follower whose log is too far behind; `message` is raft's MsgSnap."""

    def install(self, write: Write, done: Callable[[], None], /) -> None:
        """Replace the state by the snapshot of `write`; when it and the hard state are durable, call `done`."""


class Stopwatch(Protocol):
    """Measures how long entries take to apply, and logs slow ones."""

    def note(self, is_good: bool, seconds: float, /) -> bool:
        """Record the time of the last applied entry; return whether it was slow."""

    def tell(self, entry: Entry, result: Result | None, seconds: float, /) -> None:
        """Log the slow entry."""
