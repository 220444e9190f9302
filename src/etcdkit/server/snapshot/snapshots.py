"""Snapshots of one member: it creates its own, sends the state to followers, and installs that of a leader."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Final

from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb.raft_values import Message
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.consensus.effects import Write
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.environment import Environment
from etcdkit.server.replay import LogReplay
from etcdkit.server.settings import ServerSettings
from etcdkit.server.snapshot.create import SnapshotCreator
from etcdkit.server.snapshot.export_stream import ExportStream
from etcdkit.server.snapshot.install import SnapshotInstaller
from etcdkit.server.snapshot.log_compaction import LogCompactor
from etcdkit.server.snapshot.log_spill import LogSpill
from etcdkit.server.snapshot.send import SnapshotSender
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.transport.flow.reserve import Reserve
from etcdkit.transport.peer import PeerNetwork

_ABOVE_ALL_INDEXES: Final = 1 << 64


class Snapshots:
    """Implements `consensus.interfaces.SnapshotExchange`."""

    def __init__(
        self,
        environment: Environment,
        settings: ServerSettings,
        recovered: Recovered,
        backend: ServerBackend,
        state: StateMachine,
        *,
        raft: RaftNode,
        raft_storage: MemoryStorage,
        raft_loop: RaftLoop,
        replay: LogReplay,
        network: PeerNetwork,
        tasks: TaskOwner,
        schedule: TaskSchedule,
        reserve: Reserve,
        hand_over_instead: Callable[[int], Awaitable[bool]],
        on_restored: Callable[[], None],
    ) -> None:
        """`on_restored` is called after a snapshot of the leader replaced the state."""
        self._replay = replay
        self._tasks = tasks
        self._hand_over_instead = hand_over_instead
        self.installing = 0  # received snapshots that are being installed
        self.was_interrupted = False  # the member stops, and an installation was cancelled
        self._sender = SnapshotSender(
            backend=backend,
            schedule=schedule,
            v2store=state.v2store,
            raft=raft,
            replay=replay,
            transport=network,
            report_failure=lambda member_id: raft_loop.report_snapshot(member_id, False),
            clock=environment.loop.time,
            log=environment.log,
        )
        self._catchup_entries = settings.entries_kept
        self._spill = LogSpill(
            raft_storage, environment.disk, lambda: Path(recovered.snapshotter.directory), environment.log
        )
        self._log_compactor = self._make_compactor(environment, reserve, backend, raft_storage, raft_loop)
        self.creator = _make_creator(
            environment, settings, recovered, backend, state, raft, raft_loop, replay, self._log_compactor
        )
        self.creator.is_wanted = recovered.is_snapshot_unsaved
        self._installer = SnapshotInstaller(
            backend=backend,
            snapshotter=recovered.snapshotter,
            wal=recovered.wal,
            disk=environment.disk,
            state=state,
            creator=self.creator,
            on_restored=on_restored,
            log=environment.log,
        )
        if backend.committed_index >= recovered.snapshot.index:
            # Left by an earlier run. They would take the room of the next snapshot.
            recovered.snapshotter.release_snap_dbs(_ABOVE_ALL_INDEXES)

    def _make_compactor(
        self,
        environment: Environment,
        reserve: Reserve,
        backend: ServerBackend,
        raft_storage: MemoryStorage,
        raft_loop: RaftLoop,
    ) -> LogCompactor:
        return LogCompactor(
            raft_storage,
            self._spill,
            catchup_entries=self._catchup_entries,
            reserve=reserve,
            follower_indexes=self._sender.follower_indexes,
            is_log_needed=self._sender.is_log_needed,
            store_bytes=backend.size_bytes,
            schedule=raft_loop.schedule,
            log=environment.log,
        )

    @property
    def is_busy(self) -> bool:
        """Whether this member's own snapshot is due or was begun, and is not on disk yet."""
        return self.creator.is_busy or (self.creator.is_wanted and not self._replay.is_running)

    def is_copying(self) -> bool:
        """Return whether the state is being copied to a follower."""
        return self._sender.is_copying()

    async def export(self, message: Message, *, is_native: bool) -> ExportStream:
        """See `SnapshotSender.export`."""
        return await self._sender.export(message, is_native=is_native)

    def count_work_signs(self) -> int:
        """See `SnapshotSender.count_work_signs`."""
        return self._sender.count_work_signs()

    def keeping_log(self) -> AbstractContextManager[None]:
        """See `SnapshotSender.keeping_log`."""
        return self._sender.keeping_log()

    def note_donated(self, message: Message, size_bytes: int) -> None:
        """See `SnapshotSender.note_donated`."""
        self._sender.note_donated(message, size_bytes)

    def purge(self) -> None:
        """Remove the oldest files beyond --max-wals and --max-snapshots, and entries that no follower needs."""
        self.creator.purge()
        self._sender.forget_caught_up(self._catchup_entries)
        self._log_compactor.recheck_spilled()

    def close(self) -> None:
        """Call it after the disk threads have ended."""
        self._spill.close()

    # -- called by the raft loop

    def send(self, message: Message, /) -> None:
        self._tasks.start(self._send(message))

    async def _send(self, message: Message) -> None:
        if not await self._hand_over_instead(message.to):
            await self._sender.send(message)

    def install(self, write: Write, done: Callable[[], None], /) -> None:
        self._tasks.start(self._install(write, done))

    async def _install(self, write: Write, done: Callable[[], None]) -> None:
        self.installing += 1
        try:
            await self._installer.install(write)
        except asyncio.CancelledError:
            self.was_interrupted = True
            raise
        finally:
            self.installing -= 1
        done()


def _make_creator(
    environment: Environment,
    settings: ServerSettings,
    recovered: Recovered,
    backend: ServerBackend,
    state: StateMachine,
    raft: RaftNode,
    raft_loop: RaftLoop,
    replay: LogReplay,
    log_compactor: LogCompactor,
) -> SnapshotCreator:
    return SnapshotCreator(
        snapshot_count=settings.entries_per_snapshot,
        max_wals=settings.max_wals,
        max_snapshots=settings.max_snapshots,
        last_index=recovered.snapshot.index,
        backend=backend,
        state=state,
        replay=replay,
        wal=recovered.wal,
        snapshotter=recovered.snapshotter,
        raft=raft,
        log_compactor=log_compactor,
        disk=environment.disk,
        snapshot_disk=environment.snapshot_disk,
        schedule=raft_loop.schedule,
        on_failure=raft_loop.fail,
        log=environment.log,
    )
