"""Creates a snapshot (`.snap`) after a number of applied entries or bytes, so that old WAL files can be removed.

    due -> v2 store as JSON, one step per turn -> backend on disk up to the snapshot's index -> .snap -> its WAL record
        -> release old WAL files, compact the log in memory

This order is safe if the member crashes. After a WAL record without its file, the member could not start. With a
backend older than the snapshot, the entries between them would be lost. A file without its WAL record is ignored.

The file is saved on a thread of its own. On that of the WAL, its syncs would make a slow disk look frozen. So the log
goes on between the file and its record: a leader's snapshot may arrive, and old files may be purged. The purge runs on
that thread, too: to remove a WAL segment takes tens of milliseconds, and no write may wait for that.

An upgrade or a downgrade of the cluster is followed by a snapshot: after a downgrade, Go's etcd stops if it replays the
higher version. The log in memory is cut, too: a new member stops if it is sent that version, and Go's 3.6 if it is sent
a v2 request. The update of a v2 directory cuts the log in memory, too (see `state.v2store.requests`).

Upstream: EtcdServer.snapshot, storage.SaveSnap.
"""

import logging
from collections.abc import Callable
from typing import Final, Protocol

from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_info, log_warn
from etcdkit.pb.raft_values import ConfState, Snapshot
from etcdkit.server.consensus.disk_thread import DiskJobs
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.replay import LogReplay
from etcdkit.server.snapshot.log_compaction import LogCompactor
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.state.v2store import Moment
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.volume_plan import SHORT_WAL_KEPT_SEGMENTS
from etcdkit.storage.wal import SEGMENT_BYTES, WalSnapshot
from etcdkit.storage.wal.encoder import WalBatch

# This bounds the replay at a start, and lets the WAL stay within the default of --max-wals.
SNAPSHOT_SEGMENTS: Final = 2
SNAPSHOT_BYTES: Final = SNAPSHOT_SEGMENTS * SEGMENT_BYTES


class SnapshotWal(Protocol):
    """What a snapshot needs of `storage.wal.Wal`, or of the simulator's replacement."""

    written_bytes: int

    def set_segment_bytes(self, segment_bytes: int, /) -> None: ...

    def encode_commit(self, applied_index: int, /) -> WalBatch | None: ...

    def encode_snapshot(self, snapshot: WalSnapshot, /) -> WalBatch: ...

    def persist(self, batch: WalBatch, /) -> None: ...

    def release_lock_to(self, index: int, /) -> None: ...

    def purge(self, files_max: int, /) -> object: ...


class SnapshotCreator:
    """Creates one snapshot at a time."""

    def __init__(
        self,
        *,
        snapshot_count: int,
        max_wals: int,
        max_snapshots: int,
        last_index: int,
        backend: ServerBackend,
        state: StateMachine,
        replay: LogReplay,
        wal: SnapshotWal,
        snapshotter: Snapshotter,
        raft: RaftNode,
        log_compactor: LogCompactor,
        disk: DiskJobs,
        snapshot_disk: DiskJobs,
        on_failure: Callable[[BaseException], None],
        log: logging.Logger,
        schedule: Callable[[], None],
    ) -> None:
        """`schedule` starts another turn, which calls `maybe_create`."""
        self._snapshot_count = snapshot_count
        self._max_wals = max_wals
        self._max_snapshots = max_snapshots
        self._last_index = last_index  # of the newest snapshot that was begun
        self._recorded_index = last_index  # of the snapshot from which a restart would begin
        self._last_bytes = 0  # the applied bytes at that snapshot
        self._is_for_bytes_only = False
        self._due_bytes = SNAPSHOT_BYTES
        self._short_segment_bytes = 0
        # The bytes written to the WAL when the newest snapshot was begun, and when the recorded one was.
        self._last_wal_bytes = self._recorded_wal_bytes = 0
        self._backend = backend
        self._v2store = state.v2store
        self._membership = state.membership
        self._applier = state.applier
        self._replay = replay
        self._cut_index = 0  # the log up to here is of another cluster version, and is removed after the snapshot
        self._wal = wal
        self._snapshotter = snapshotter
        self._raft = raft
        self._log_compactor = log_compactor
        self._disk = disk
        self._snapshot_disk = snapshot_disk
        self._schedule = schedule
        self._on_failure = on_failure
        self._log = log
        self._moment: Moment | None = None  # the save of the v2 store for the waiting snapshot
        self._waiting: Snapshot | None = None  # waits for its data, then for the backend
        self._saved: Snapshot | None = None  # has its file, and gets its WAL record in the next turn
        self.is_busy = False  # a snapshot was begun and is not on disk yet
        self.is_wanted = False  # the next snapshot does not wait for `snapshot_count`

    def shorten_wal(self, segment_bytes: int) -> None:
        """Use segments of this size, and keep only few of them. 0 returns to the usual WAL."""
        if segment_bytes != self._short_segment_bytes:
            self._short_segment_bytes = segment_bytes
            self._due_bytes = SNAPSHOT_SEGMENTS * segment_bytes or SNAPSHOT_BYTES
            self._wal.set_segment_bytes(segment_bytes or SEGMENT_BYTES)

    def is_wal_overlong(self) -> bool:
        """Return whether a short WAL has grown a whole segment beyond the point at which a snapshot was due."""
        limit_bytes = self._due_bytes + self._short_segment_bytes
        return self._short_segment_bytes > 0 and self._wal.written_bytes - self._recorded_wal_bytes > limit_bytes

    def maybe_create(self, applied_index: int, conf_state: ConfState) -> None:
        """Continue with this member's own snapshot, or begin one if it is due. Call it at a turn's end."""
        self._log_compactor.count(applied_index)  # also during the replay, whose entries it must read from disk
        if self._replay.is_running:
            return
        membership = self._membership
        if membership.has_changed_version:
            self.is_wanted = True
            self._cut_index = applied_index
            membership.has_changed_version = False
        if self._v2store.has_updated_directory:
            self._v2store.has_updated_directory = False
            self._log_compactor.cut(applied_index, applied_index, conf_state)
        self.consider(applied_index, conf_state)
        self.poll()
        self._log_compactor.poll(applied_index, conf_state)
        # Not earlier, so that a follower that is just behind can catch up.
        if self._cut_index and not (self.is_busy or self.is_wanted):
            self._log_compactor.cut(self._cut_index, applied_index, conf_state)
            self._cut_index = 0

    def consider(self, applied_index: int, conf_state: ConfState) -> None:
        """Begin a snapshot at `applied_index` if one is wanted, or enough entries were applied since the last one."""
        is_due = self.is_wanted or applied_index - self._last_index > self._snapshot_count
        applied_bytes = self._log_compactor.total_bytes
        if self.is_busy or not (is_due or applied_bytes - self._last_bytes > self._due_bytes):
            return
        self._last_bytes, self._is_for_bytes_only = applied_bytes, not is_due
        self._last_wal_bytes = self._wal.written_bytes
        self.is_wanted = False
        self.is_busy = True
        log_info(
            self._log,
            "triggering snapshot",
            local_member_applied_index=applied_index,
            local_member_snapshot_index=self._last_index,
            local_member_snapshot_count=self._snapshot_count,
        )
        self._last_index = applied_index
        self._waiting = Snapshot(b"", applied_index, self._applier.term, conf_state)
        saved = self._v2store.save()
        if isinstance(saved, bytes):
            self._waiting.data = saved
        else:
            self._moment = saved
        self._backend.commit_soon()

    def poll(self) -> None:
        """Take the next step of the snapshot in progress, if it can go on."""
        if self._saved is not None:
            saved, self._saved = self._saved, None
            self._record(saved)
        snapshot = self._waiting
        if snapshot is None:
            return
        if self._moment is not None:
            if not self._moment.step():
                self._schedule()
                return
            snapshot.data, self._moment = self._moment.data(), None
        if self._backend.committed_index < snapshot.index:
            self._backend.commit_soon()
            return
        self._waiting = None
        self._save(snapshot)

    def _save(self, snapshot: Snapshot) -> None:
        def done(error: BaseException | None) -> None:
            if error is not None:
                self._on_failure(error)
                return
            self._saved = snapshot
            self._schedule()

        self._snapshot_disk.submit(lambda: self._snapshotter.save(snapshot), done)

    def _record(self, snapshot: Snapshot) -> None:
        if self._raft.has_snapshot_pending or snapshot.index < self._recorded_index:
            self.is_busy = False  # a leader's snapshot is newer, and its record must stay the last one
            return
        # The records are encoded here, on the event loop, in log order; the disk thread writes them.
        # A restart ignores a snapshot that the WAL does not show as committed, so the commit index is written, too.
        commit = self._wal.encode_commit(self._raft.applied_index)
        record = self._wal.encode_snapshot(WalSnapshot(snapshot.index, snapshot.term, snapshot.conf_state))

        def write() -> None:
            if commit is not None:
                self._wal.persist(commit)
            self._wal.persist(record)
            self._wal.release_lock_to(snapshot.index)

        self._disk.submit(write, lambda error: self._finish(snapshot, error))

    @property
    def last_index(self) -> int:
        """The index of the newest snapshot that was begun, or received."""
        return self._last_index

    def restored(self, index: int) -> None:
        """A snapshot from the leader replaced the state. Drop a waiting one of our own, which is older."""
        self._last_index = max(self._last_index, index)
        self._recorded_index = index
        self._last_bytes = self._log_compactor.total_bytes
        self._last_wal_bytes = self._recorded_wal_bytes = self._wal.written_bytes
        self.is_wanted = False
        if self._waiting is not None:
            self._waiting = self._moment = None
            self.is_busy = False

    def purge(self) -> None:
        """Remove the oldest files beyond --max-wals and --max-snapshots; 0 keeps all."""
        recorded_index = self._recorded_index
        max_wals = min(self._max_wals, SHORT_WAL_KEPT_SEGMENTS) if self._short_segment_bytes else self._max_wals

        def remove() -> None:
            if max_wals:
                self._wal.purge(max_wals)
            if self._max_snapshots:
                self._snapshotter.purge(self._max_snapshots, recorded_index=recorded_index)

        self._snapshot_disk.submit(remove, self._after_purge)

    def _after_purge(self, error: BaseException | None) -> None:
        if isinstance(error, StorageError):  # for example no free file descriptor: tried again later
            log_warn(self._log, "failed to purge old files", error=str(error))
        elif error is not None:
            self._on_failure(error)

    def _finish(self, snapshot: Snapshot, error: BaseException | None) -> None:
        if error is not None:
            self._on_failure(error)
            return
        self.is_busy = False
        self._recorded_index = max(self._recorded_index, snapshot.index)
        self._recorded_wal_bytes = self._last_wal_bytes
        log_info(self._log, "saved snapshot", snapshot_index=snapshot.index)
        if self._is_for_bytes_only or self._short_segment_bytes:  # fast writes fill a disk before the periodic purge
            self.purge()
        if self._is_for_bytes_only:  # the log in memory has its own limit in bytes, which spares slow followers
            return
        compact_index = self._log_compactor.maybe_compact_behind(snapshot.index, snapshot.conf_state)
        if compact_index is not None:
            log_info(self._log, "compacted Raft logs", compact_index=compact_index)
