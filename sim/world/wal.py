"""The WAL of a running simulated member: storage.wal.Wal's interface on a virtual disk, with the real encoder.

The process can be killed between any two steps of a job. A step is a write, a sync, or a new file: see `tear`.
Or the step fails. After a failed write or sync, all later ones fail, too.
"""

from collections.abc import Callable

from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.pb.raft_values import Entry, HardState, Snapshot
from etcdkit.storage.wal import WalBatch, WalSnapshot
from etcdkit.storage.wal.reader import Log
from etcdkit.storage.wal.wal import continue_log
from sim.checks.durable_log import DurableLog
from sim.faults.planted import Faults
from sim.world.clock import ProcessKilled
from sim.world.disk import SEGMENT_BYTES, Disk
from sim.world.segment_file import SegmentFile


class InjectedError(StorageError):
    """An error that the nemesis has caused."""


class DiskFailure(InjectedError):
    """One that must stop the member."""


class VirtualWal:
    """See the top of the file. `on_commit_noted` gets each commit index that is encoded, and the term of its entry."""

    def __init__(
        self,
        disk: Disk,
        log: Log,
        start: Snapshot,
        faults: Faults,
        *,
        sync_seconds: Callable[[], float] = lambda: 0.0,
        on_commit_noted: Callable[[int, int], None] = lambda index, term: None,
    ) -> None:
        self._disk = disk
        self._faults = faults
        self._sync_seconds = sync_seconds  # returns how long a sync takes now
        self.on_commit_noted = on_commit_noted
        self.before_next_sync: Callable[[], None] | None = None
        self.on_synced: Callable[[], None] = lambda: None
        self.on_entries: Callable[[int, list[Entry]], None] = lambda previous_term, entries: None
        self.on_snapshot_saved: Callable[[Snapshot], None] = lambda snapshot: None
        self._encoder = continue_log(log, disk.segments[-1].name.sequence, segment_bytes=SEGMENT_BYTES)
        self._noted = log.contents.hard_state.commit
        self._terms = {entry.index: entry.term for entry in log.contents.entries} | {start.index: start.term}
        self.durable = DurableLog(start.index, self._terms, log.contents.hard_state)
        self._written_number = self._encoder.number
        self.tear: int | None = None  # steps until the process is killed; None: it is not
        self.fails_instead = False  # the step that `tear` names raises DiskFailure, and the process lives
        self._has_failed = False
        self.written_bytes = 0
        self.spent_seconds = 0.0  # total time of syncs, for the raft loop's stopwatch

    # -- encoding

    def encode(self, entries: list[Entry], hard_state: HardState | None) -> WalBatch:
        batch = self._encoder.encode(entries, hard_state)
        self.durable.note_encoded(batch.number, entries, hard_state)
        if entries:
            self.on_entries(self._terms[entries[0].index - 1], entries)
        for entry in entries:
            self._terms[entry.index] = entry.term
        self._check_commit()
        return batch

    def set_segment_bytes(self, segment_bytes: int) -> None:
        raise InvariantError("wal: a simulated volume is never small")

    def encode_commit(self, applied_index: int, *, must_sync: bool = False) -> WalBatch | None:
        batch = self._encoder.encode_commit(applied_index, must_sync)
        if batch is not None:
            self.durable.note_encoded(batch.number, state=self._encoder.hard_state)
        self._check_commit()
        return batch

    def encode_snapshot(self, snapshot: WalSnapshot) -> WalBatch:
        self._terms[snapshot.index] = snapshot.term
        batch = self._encoder.encode_snapshot(snapshot)
        self.durable.note_encoded(batch.number, snapshot=(snapshot.index, snapshot.term))
        return batch

    def _check_commit(self) -> None:
        commit = self._encoder.hard_state.commit
        if commit > self._noted:
            self._noted = commit
            self.on_commit_noted(commit, self._terms[commit])

    # -- writing

    def persist(self, batch: WalBatch) -> None:
        self.write(batch)
        self.sync(batch)

    def write(self, batch: WalBatch) -> None:
        self._survive()
        if batch.number != self._written_number + 1:
            raise InvariantError(f"wal: batch {batch.number} is written after {self._written_number}")
        self._written_number = batch.number
        if batch.data:
            self._disk.segments[-1].write(batch.offset, batch.data)
            self.written_bytes += len(batch.data)

    def sync(self, batch: WalBatch) -> None:
        if batch.cut is not None:
            self._sync()
            self._disk.segments[-1].truncate(batch.cut.end)
            self._survive()
            # The file gets its name only after its head is durable: a crash leaves the whole segment or none.
            segment = SegmentFile(batch.cut.name, SEGMENT_BYTES)
            segment.write(0, batch.cut.head)
            segment.sync()
            self._disk.segments.append(segment)
        elif batch.must_sync:
            self._sync()
        self.on_synced()

    def _sync(self) -> None:
        self.spent_seconds += self._sync_seconds()
        self._survive()
        if self.before_next_sync is not None:
            check, self.before_next_sync = self.before_next_sync, None
            check()
        if not self._faults.skips_sync:
            self._disk.segments[-1].end_write()
            self.durable.note_synced(self._written_number)

    def close(self) -> None:
        """Sync what is written, as storage.wal.Wal.close does."""
        if self._has_failed:
            return
        self._survive()
        self._disk.sync()
        self.durable.note_synced(self._written_number)

    def purge(self, count: int) -> None:
        """Old segments are removed by `release_lock_to` already."""

    def save_snapshot(self, snapshot: Snapshot) -> None:
        """Write a `.snap` file, durably."""
        self._count_step()
        self._disk.snapshots[snapshot.index] = snapshot
        self.on_snapshot_saved(snapshot)

    def release_lock_to(self, index: int) -> None:
        """Remove the segments that hold nothing at or after `index`, as if etcd's purge ran at once."""
        segments = self._disk.segments
        while len(segments) > 1 and segments[1].name.first_index < index:
            del segments[0]

    def _survive(self) -> None:
        """Take a step of the log."""
        if self._has_failed:
            raise DiskFailure("wal: an earlier write has failed")
        try:
            self._count_step()
        except DiskFailure:
            self._has_failed = True
            raise

    def _count_step(self) -> None:
        if self.tear is None:
            return
        if self.tear > 0:
            self.tear -= 1
        elif self.fails_instead:
            self.tear = None
            raise DiskFailure("input/output error")
        else:
            raise ProcessKilled


class VirtualSnapshotter:
    """The part of storage.snap.Snapshotter that a server uses."""

    def __init__(self, wal: VirtualWal, disk: Disk) -> None:
        self._wal = wal
        self._disk = disk

    def save(self, snapshot: Snapshot) -> None:
        self._wal.save_snapshot(snapshot)

    def db_file_path(self, index: int) -> str:
        return f"{index}.snap.db"

    def release_snap_dbs(self, index: int) -> None:
        """Remove received files that an older snapshot needed."""
        for known in [known for known in self._disk.received if known < index]:
            del self._disk.received[known]

    def purge(self, count: int, *, recorded_index: int) -> None:
        """Files that are not needed cost nothing here. On a failing disk they stay, which must stop no member."""
        if self._wal.fails_instead:
            raise InjectedError("cannot list the files")
