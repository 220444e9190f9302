"""Snapshots of one member: it creates its own, sends the state to followers, and installs that of a leader.

An upgrade or a downgrade of the cluster is followed by a snapshot: after a downgrade, Go's etcd stops if it replays the
higher version. The log in memory is cut, too: a new member stops if it is sent that version, and Go's 3.6 if it is sent
a v2 request.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Final

from etcdkit.base.tasks import TaskOwner
from etcdkit.pb.raft_values import ConfState, Message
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
from etcdkit.transport.flow.pool import Reserve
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
        on_restored: Callable[[], None],
    ) -> None:
        """`on_restored` is called after a snapshot of the leader replaced the state."""
        self._state = state
        self._replay = replay
        self._tasks = tasks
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
        self._creator = _make_creator(
            environment, settings, recovered, backend, state, raft, raft_loop, self._log_compactor
        )
        self._creator.is_wanted = recovered.is_snapshot_unsaved
        self._cut_index = 0  # the log up to here is of another cluster version, and is removed after the snapshot
        self._installer = SnapshotInstaller(
            backend=backend,
            snapshotter=recovered.snapshotter,
            wal=recovered.wal,
            disk=environment.disk,
            state=state,
            creator=self._creator,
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
        return self._creator.is_busy or (self._creator.is_wanted and not self._replay.is_running)

    def is_copying(self) -> bool:
        """Return whether the state is being copied to a follower."""
        return self._sender.is_copying()

    def maybe_create(self, applied_index: int, conf_state: ConfState) -> None:
        """Continue with this member's own snapshot, or begin one if it is due. Call it after each turn."""
        self._log_compactor.count(applied_index)  # also during the replay, whose entries it must read from disk
        if self._replay.is_running:
            return
        membership = self._state.membership
        if membership.has_changed_version:
            self._creator.is_wanted = True
            self._cut_index = applied_index
            membership.has_changed_version = False
        self._creator.consider(applied_index, self._state.applier.term, conf_state)
        self._creator.poll()
        self._log_compactor.poll(applied_index, conf_state)
        if self._cut_index and not self.is_busy:  # not earlier, so that a follower that is just behind can catch up
            self._log_compactor.cut(self._cut_index, applied_index, conf_state)
            self._cut_index = 0

    async def export(self, message: Message, *, is_native: bool) -> ExportStream:
        """See `SnapshotSender.export`."""
        return await self._sender.export(message, is_native=is_native)

    def keeping_log(self) -> AbstractContextManager[None]:
        """See `SnapshotSender.keeping_log`."""
        return self._sender.keeping_log()

    def note_donated(self, message: Message, size_bytes: int) -> None:
        """See `SnapshotSender.note_donated`."""
        self._sender.note_donated(message, size_bytes)

    def purge(self) -> None:
        """Remove the oldest files beyond --max-wals and --max-snapshots, and entries that no follower needs."""
        self._creator.purge()
        self._sender.forget_caught_up(self._catchup_entries)
        self._log_compactor.recheck_spilled()

    def close(self) -> None:
        """Call it after the disk thread has ended."""
        self._spill.close()

    # -- called by the raft loop

    def send(self, message: Message, /) -> None:
        self._tasks.start(self._sender.send(message))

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
    log_compactor: LogCompactor,
) -> SnapshotCreator:
    return SnapshotCreator(
        snapshot_count=settings.entries_per_snapshot,
        max_wals=settings.max_wals,
        max_snapshots=settings.max_snapshots,
        last_index=recovered.snapshot.index,
        backend=backend,
        v2store=state.v2store,
        wal=recovered.wal,
        snapshotter=recovered.snapshotter,
        raft=raft,
        log_compactor=log_compactor,
        disk=environment.disk,
        schedule=raft_loop.schedule,
        on_failure=raft_loop.fail,
        log=environment.log,
    )
