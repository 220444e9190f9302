"""A member whose snapshots the test takes itself, with each step on disk recorded."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

from tests.support.event_loop import until
from tests.support.server.member_on_disk import MemberOnDisk
from tests.unit.server.loop_recorder import LoopRecorder, open_recorded

SNAPSHOT_COUNT = 10


class SnapshotFixture:
    """`steps` lists what happened on disk; `on_step` is called at each of them, on a disk thread."""

    def __init__(self, member: MemberOnDisk, recorder: LoopRecorder) -> None:
        self.member = member
        self.failures = recorder.failures
        self.recorder = recorder
        self.creator = member.snapshots.creator
        self.steps: list[str] = []
        self.on_step: Callable[[str], None] = lambda step: None
        member.snapshotter.on_step = self.note

    def note(self, step: str) -> None:
        self.steps.append(step)
        self.on_step(step)

    def consider(self) -> None:
        member = self.member
        self.creator.consider(member.raft.applied_index, member.raft.conf_state)

    async def take_snapshot(self) -> int:
        """Take a snapshot if one is due; return the applied index."""
        self.consider()
        index = self.member.raft.applied_index
        await self.finish()
        return index

    async def finish(self) -> None:
        member = self.member

        def is_done() -> bool:
            member.backend.poll(member.loop.time())
            self.creator.poll()
            return not self.creator.is_busy and member.disk.is_idle

        await until(is_done)

    async def purge(self) -> None:
        self.creator.purge()
        await until(lambda: self.member.environment.snapshot_disk.is_idle)

    def snap_indexes(self) -> list[int]:
        return sorted(int(path.stem.split("-")[1], 16) for path in self.member.folders.snap.glob("*.snap"))


@asynccontextmanager
async def open_fixture(
    directory: Path, *, catchup_entries: int = 3, max_snapshots: int = 5
) -> AsyncIterator[SnapshotFixture]:
    """Open a member with a snapshot every SNAPSHOT_COUNT entries. Only its raft loop runs."""
    async with open_recorded(
        directory,
        snapshot_count=SNAPSHOT_COUNT,
        snapshot_catchup_entries=catchup_entries,
        max_snapshots=max_snapshots,
    ) as (member, recorder):
        yield SnapshotFixture(member, recorder)
