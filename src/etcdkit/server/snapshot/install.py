"""Installs a snapshot from the leader: replaces this member's state.

    <index>.snap.db -> new store version beside the old -> .snap, WAL record, hard state -> switch -> memory

This order is safe if the member crashes. Before the WAL contains the snapshot as committed, a restart finds the old
state. After that, it finds the snapshot; if the store was not switched yet, it builds the new store version from the
file again. The file is removed once the new store version is current. A file in the store's own format is not
converted: the new version is a hard link to it.

Meanwhile, nothing else is written to the WAL, and no entry is applied: see server.consensus.loop.

If the disk has no room for the new store version, the member keeps its old state and tries again: raft has accepted the
snapshot already, and cannot take that back.

Upstream: EtcdServer.applySnapshot, raftNode.start.
"""

import asyncio
import logging
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Final

from etcdkit.base.disk.space import is_no_space
from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import run_in_turns
from etcdkit.pb.raft_values import HardState, Snapshot
from etcdkit.server.consensus.disk_thread import DiskJobs
from etcdkit.server.consensus.effects import Write
from etcdkit.server.snapshot.backend_jobs import wait_job
from etcdkit.server.snapshot.create import SnapshotCreator
from etcdkit.state.apply.state_machine import Preloaded, StateMachine
from etcdkit.storage.backend.bucket_store import Install, ServerBackend
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.bolt.import_bolt import build_version
from etcdkit.storage.schema import buckets
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalBatch, WalSnapshot

NO_SPACE_RETRY_SECONDS: Final = 5.0


class SnapshotInstaller:
    """Installs one received snapshot at a time."""

    def __init__(
        self,
        *,
        backend: ServerBackend,
        snapshotter: Snapshotter,
        wal: Wal,
        disk: DiskJobs,
        state: StateMachine,
        creator: SnapshotCreator,
        on_restored: Callable[[], None],
        log: logging.Logger,
    ) -> None:
        self._backend = backend
        self._snapshotter = snapshotter
        self._wal = wal
        self._disk = disk
        self._state = state
        self._creator = creator
        self._on_restored = on_restored
        self._log = log
        self.is_installing = False

    async def install(self, write: Write) -> None:
        """Replace the state by the snapshot of `write`. Raise StorageError: then the member must stop."""
        snapshot = write.snapshot
        assert snapshot is not None
        self.is_installing = True
        try:
            await self._install(write, snapshot)
        except JobError as error:
            raise StorageError(str(error)) from error
        finally:
            self.is_installing = False

    async def _install(self, write: Write, snapshot: Snapshot) -> None:
        fields = {
            "current-snapshot-index": self._creator.last_index,
            "current-applied-index": self._backend.consistent_index,
            "incoming-leader-snapshot-index": snapshot.index,
            "incoming-leader-snapshot-term": snapshot.term,
        }
        log_info(self._log, "applying snapshot", **fields)

        freeing: Iterator[None] = iter(())

        def restore(preloaded: Preloaded | None) -> None:
            nonlocal freeing
            # All in one step with the store: a read in between would find other content than its index says.
            self._state.restore(self._backend, snapshot, preloaded)
            self._creator.restored(snapshot.index)
            self._on_restored()
            if preloaded is not None:
                freeing = preloaded.free_steps()  # the old keys by now

        job = await self._build(Path(self._snapshotter.db_file_path(snapshot.index)), restore)
        try:
            await self._disk.run(self._make_durable(write, snapshot))
            job.switch()
            await wait_job(self._backend, job.poll)
        except BaseException:
            job.cancel()
            raise
        await run_in_turns((step for step in freeing), "snapshots")
        # The database of Go's etcd can have a lower index than its snapshot. A restart needs the file until the commit.
        self._backend.commit_soon()
        await wait_job(self._backend, lambda: self._backend.committed_index >= snapshot.index)
        await self._disk.run(partial(self._remove_files, snapshot.index))
        log_info(self._log, "applied snapshot", **fields)

    async def _build(self, path: Path, restore: Callable[[Preloaded | None], None]) -> Install:
        """Return the job once the new store version is built."""
        while True:
            job = self._backend.start_install(path, build_version, _read_verified, restore)
            try:
                await wait_job(self._backend, job.is_built)
                return job
            except BaseException as error:
                job.cancel()
                if not (isinstance(error, JobError) and is_no_space(error)):
                    raise
                log_warn(self._log, "cannot apply the snapshot yet; trying again soon", error=str(error))
            await asyncio.sleep(NO_SPACE_RETRY_SECONDS)

    def _remove_files(self, index: int) -> None:
        self._snapshotter.release_snap_dbs(index + 1)

    def _make_durable(self, write: Write, snapshot: Snapshot) -> Callable[[], None]:
        """Return the disk thread's job. The WAL records are encoded here, on the event loop, in log order."""
        batches = encode_install(self._wal, write, snapshot)

        def persist() -> None:
            self._snapshotter.save(snapshot)
            for batch in batches:
                self._wal.persist(batch)
            self._wal.release_lock_to(snapshot.index)

        return persist


def _read_verified(reader: BackendReader) -> Preloaded:
    """Read every record, so that a corrupt file is found while the old store is still current."""
    reader.verify([bucket for bucket in buckets.ALL if bucket != buckets.KEY])
    return Preloaded(reader)


def encode_install(wal: Wal, write: Write, snapshot: Snapshot) -> list[WalBatch]:
    """Return the WAL records: the snapshot, the hard state that commits it, and the entries after it.

    Only in this order, the WAL can be read if a crash cuts it off between them.
    """
    state = write.hard_state
    if state is None or state.commit < snapshot.index:
        raise InvariantError(f"snapshot {snapshot.index} came without the hard state that commits it: {state}")
    batches = [
        wal.encode_snapshot(WalSnapshot(snapshot.index, snapshot.term, snapshot.conf_state)),
        wal.encode([], HardState(state.term, state.vote, snapshot.index)),
    ]
    # Usually a new commit index need not be durable. Here it must be, because the store is switched after it: if a
    # power failure lost it, the log would end before the store's applied index.
    batches[-1].must_sync = True
    if write.entries:
        batches.append(wal.encode(write.entries, state))
    return batches
