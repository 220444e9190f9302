"""A listener of the raft loop that records what it is told: for tests of the loop without the rest of the server."""

from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Any

from etcdkit.pb.raft_values import Entry
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.server.consensus.interfaces import MessageSender
from etcdkit.server.consensus.write_queue import INLINE_PROPOSALS_ALONE_MAX
from etcdkit.state.apply.applier import Result
from etcdkit.state.request import proposal as kinds
from tests.support.server.member_on_disk import MemberOnDisk, open_member

DISK_THREAD = "etcd-disk"
MANY = INLINE_PROPOSALS_ALONE_MAX + 1  # so many are written on the disk thread


class LoopRecorder:
    """Implements `Requests`, `ReadRounds` and `LoopListener` of `consensus.interfaces`."""

    def __init__(self, member: MemberOnDisk) -> None:
        self.member = member
        self.results: list[tuple[int, Result | None]] = []
        self.batches: list[int] = []  # how many results came at a time
        self.leaders: list[tuple[int, bool]] = []
        self.failures: list[BaseException] = []
        self.confirmed: list[tuple[bytes, int]] = []
        self.contexts: list[bytes] = []  # ReadIndex rounds to ask for, in order
        self.turns: list[int] = []  # the applied index at the end of each
        self.pauses: list[str] = []  # the parts of long turns

    def on_results(self, results: list[tuple[int, Result | None]]) -> None:
        self.member.wal.events.append(f"told {len(results)}")
        self.results += results
        self.batches.append(len(results))

    def is_wanted(self, request_id: int) -> bool:
        return True

    def close_read_round(self) -> bytes | None:
        return self.contexts.pop(0) if self.contexts else None

    def on_reads_confirmed(self, context: bytes, index: int) -> None:
        self.confirmed.append((context, index))

    def after_turn(self, applied_index: int) -> bool:
        self.turns.append(applied_index)
        return False

    def on_leader_change(self, leader_id: int, *, is_self: bool) -> None:
        self.leaders.append((leader_id, is_self))

    def on_conf_change(self, entry: Entry) -> None:
        self.member.on_conf_change(entry)

    def on_pause(self, work: str, seconds: float) -> None:
        self.pauses.append(work)

    def on_failure(self, error: BaseException) -> None:
        self.failures.append(error)

    @property
    def values(self) -> list[Result]:
        """The results of proposers; the empty entry of a new leader has none."""
        return [result for request_id, result in self.results if request_id and result is not None]


@asynccontextmanager
async def open_recorded(
    directory: Path,
    *,
    make_network: Callable[[MemberOnDisk], MessageSender] | None = None,
    **options: Any,
) -> AsyncIterator[tuple[MemberOnDisk, LoopRecorder]]:
    """Open a member of which only the raft loop runs."""
    async with open_member(directory, is_started=False, **options) as member:
        recorder = LoopRecorder(member)
        network = member.network if make_network is None else make_network(member)
        member.raft_loop.start(recorder, recorder, recorder, network, member.snapshots)
        yield member, recorder


def put_entry(member: MemberOnDisk, key: bytes, value: bytes = b"v") -> Entry:
    return member.make_entry(kinds.PUT, PutRequest(key=key, value=value))


def propose(member: MemberOnDisk, count: int) -> None:
    for number in range(count):
        member.raft_loop.propose(put_entry(member, b"k%d" % number))


@contextmanager
def held_up(member: MemberOnDisk) -> Iterator[None]:
    """Let no write of the WAL finish meanwhile."""
    member.wal.gate.clear()
    try:
        yield
    finally:
        member.wal.gate.set()


def forget_events(member: MemberOnDisk) -> None:
    member.wal.events.clear()
    member.wal.threads.clear()
