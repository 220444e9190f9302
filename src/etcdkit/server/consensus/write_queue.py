"""The write queue: brings raft's writes to the WAL in their order, on the event loop or on the disk thread.

While the disk thread syncs one batch, further writes wait here, and become the next batch. If only a few proposals wait
and the thread is idle, the sync runs on the event loop: with a fast disk, a switch to another thread and back takes
longer than the sync. What may take long never runs on the loop: a large write, the cut of a segment, or a sync while
the store is copied.

The only member of a cluster applies such a write before it is synced: write, apply, sync, then respond. This is safe
because nothing outside this turn sees data that is not durable yet: there are no messages to send, the backend begins
no commit, and no other code runs. So applying overlaps with the I/O; io_uring, O_DIRECT and Linux AIO are no faster.
If the cluster has another member, even a learner, the sync comes first.

A snapshot from a leader is one long write. Later writes wait until it is installed.
"""

import logging
from collections.abc import Callable
from typing import Final, Protocol

from etcdkit.base.log import Duration, log_warn
from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.server.consensus.disk_thread import DiskJobs
from etcdkit.server.consensus.disk_waits import DiskWaits
from etcdkit.server.consensus.effects import Write
from etcdkit.server.consensus.inline_sync import InlineSync
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.storage.wal.encoder import WalBatch

# For more than two proposals, the disk thread is faster in spite of its latency (measured).
INLINE_PROPOSALS_MAX: Final = 2
# The only member of a cluster applies while the disk works, so the loop waits little for the sync. The disk thread
# costs more: to get the interpreter lock back, it interrupts the loop about 20 times in each write (measured).
INLINE_PROPOSALS_ALONE_MAX: Final = 128
INLINE_BYTES_MAX: Final = 1 << 20
# Writes are encoded on the loop. A job takes no further writes once it has so many entries: about 5 ms.
JOB_ENTRIES_MAX: Final = 4000
# Upstream's warnSyncDuration.
SLOW_SYNC_SECONDS: Final = 1.0


class WriteAheadLog(Protocol):
    """The WAL. The queue persists batches in the order in which they were encoded."""

    def encode(self, entries: list[Entry], hard_state: HardState | None, /) -> WalBatch: ...

    def persist(self, batch: WalBatch, /) -> None:
        """Write and sync a batch. Runs on the disk thread or on the event loop. Raise StorageError."""

    def write(self, batch: WalBatch, /) -> None:
        """The first half of `persist`: does not wait for the disk. `sync` must be the next call."""

    def sync(self, batch: WalBatch, /) -> None:
        """The second half of `persist`: make the last written batch durable."""


class Commits(Protocol):
    """The backend: writes applied changes to disk, in commits."""

    is_wal_unsynced: bool

    def poll(self, now: float, /) -> None: ...

    def has_work(self) -> bool: ...

    def is_congested(self) -> bool: ...

    def is_disk_busy(self) -> bool: ...

    def fail(self, error: BaseException, /) -> None: ...


class WriteQueue:
    """The writes of one member; see the top of the file."""

    def __init__(
        self,
        *,
        raft: RaftNode,
        wal: WriteAheadLog,
        disk: DiskJobs,
        backend: Commits,
        stopwatch: Callable[[], float],
        install: Callable[[Write], None],
        on_written: Callable[[list[Write], BaseException | None], None],
        log: logging.Logger,
    ) -> None:
        """`install` begins to install a snapshot; `finished` must be called at its end.

        `on_written` gets the writes of each job of the disk thread, or its error.
        """
        self._raft = raft
        self._wal = wal
        self._disk = disk
        self._backend = backend
        self._stopwatch = stopwatch
        self._install = install
        self._on_written = on_written
        self._log = log
        self._waiting: list[Write] = []  # for the disk thread, in log order
        # A batch that is written but not synced: it may be applied, but not acknowledged. None between turns.
        self._unsynced: WalBatch | None = None
        self._unsynced_seconds = 0.0  # how long its write blocked the loop
        self._sync_here = InlineSync()
        self._waits = DiskWaits(log, stopwatch)
        self.inline_seconds = 0.0  # how long the loop has waited for the disk, in all
        self.written_count, self.written_seconds = 0, 0.0  # inline writes and jobs, and their time on the disk
        self.is_writing = False  # the disk thread has a write, or a snapshot is being installed
        self.expects_stalls = False  # others write so much to this disk that no sync may run on the loop

    @property
    def is_empty(self) -> bool:
        return not self._waiting

    @property
    def is_synced(self) -> bool:
        """Whether the WAL durably holds all that was applied."""
        return self._unsynced is None

    def add(self, write: Write) -> None:
        """Write it now, on the event loop, or let it wait for the disk thread."""
        if self._is_worth_the_thread(write):
            self._waiting.append(write)
        else:
            self._write_inline(write)

    def start(self) -> None:
        """Start the next write, if there is one: a snapshot alone, or those before the next snapshot as one job."""
        waiting = self._waiting
        if not waiting or self.is_writing:
            return
        if waiting[0].snapshot is not None:
            self.is_writing = True
            self._install(waiting.pop(0))
            return
        count = entries = 0
        while count < len(waiting) and waiting[count].snapshot is None and entries < JOB_ENTRIES_MAX:
            entries += len(waiting[count].entries)
            count += 1
        writes, self._waiting = waiting[:count], waiting[count:]
        self._submit(writes, [self._wal.encode(write.entries, write.hard_state) for write in merge_writes(writes)])

    def _submit(self, writes: list[Write], batches: list[WalBatch]) -> None:
        self.is_writing = True
        job = WriteJob(self._wal, batches, self._stopwatch, is_queued=not self._disk.is_idle)
        self._disk.submit(job.run, lambda error: self._finish(writes, job, error))

    def finished(self) -> None:
        """The snapshot is installed: later writes may follow."""
        self.is_writing = False

    def sync(self) -> None:
        """Sync the batch that was applied before it was durable, if there is one. Then it may be acknowledged."""
        if self._unsynced is None:
            return
        started = self._stopwatch()
        self._wal.sync(self._unsynced)
        # The write may take long, too: if the disk's queue is full, it blocks.
        self._note_inline(self._stopwatch() - started + self._unsynced_seconds)
        self._unsynced = None
        self._backend.is_wal_unsynced = False

    def _is_worth_the_thread(self, write: Write) -> bool:
        if self.is_writing or self._waiting:
            return True
        return write.must_sync and (
            len(write.entries) > (INLINE_PROPOSALS_ALONE_MAX if self._raft.is_alone else INLINE_PROPOSALS_MAX)
            or write.snapshot is not None
            or self.expects_stalls
            or not self._sync_here.is_allowed
            or not self._disk.is_idle
            or self._backend.is_disk_busy()
        )

    def _write_inline(self, write: Write) -> None:
        if write.entries or write.hard_state is not None:
            batch = self._wal.encode(write.entries, write.hard_state)
            if batch.cut is not None or len(batch.data) > INLINE_BYTES_MAX:
                self._submit([write], [batch])
                return
            started = self._stopwatch()
            if write.entries and self._raft.is_alone:
                self._wal.write(batch)
                self._unsynced_seconds = self._stopwatch() - started
                self._unsynced = batch
                self._backend.is_wal_unsynced = True
            else:
                self._wal.persist(batch)
                self._note_inline(self._stopwatch() - started)
        self._raft.persisted(write)

    def _note_written(self, seconds: float) -> None:
        self.written_count += 1
        self.written_seconds += seconds
        if seconds > SLOW_SYNC_SECONDS:
            log_warn(self._log, "slow fdatasync", took=Duration(seconds), expected_duration=Duration(SLOW_SYNC_SECONDS))

    def _note_inline(self, seconds: float) -> None:
        self.inline_seconds += seconds
        self._note_written(seconds)
        self._sync_here.note_inline(seconds)

    def _finish(self, writes: list[Write], job: WriteJob, error: BaseException | None) -> None:
        self.is_writing = False
        self._note_written(job.sync_seconds)
        self._sync_here.note_thread(job.total_seconds(), job.sync_seconds)
        self._waits.note(job.queued_seconds, job.sync_seconds, job.has_cut)
        self._on_written(writes, error)


class WriteJob:
    """Batches for the disk thread, and how long it takes to write them."""

    def __init__(
        self, wal: WriteAheadLog, batches: list[WalBatch], stopwatch: Callable[[], float], *, is_queued: bool = False
    ) -> None:
        """`is_queued`: the thread has other jobs. Without them, a late begin is a wait for a core."""
        self._wal = wal
        self._batches = batches
        self._stopwatch = stopwatch
        self._submitted = stopwatch()
        self._is_queued = is_queued
        self.has_cut = False
        self.queued_seconds = 0.0
        self.sync_seconds = 0.0

    def run(self) -> None:
        """Write the batches. Runs on the disk thread."""
        began = self._stopwatch()
        if self._is_queued:
            self.queued_seconds = began - self._submitted
        for batch in self._batches:
            self._wal.persist(batch)
            if batch.cut is not None:
                self.has_cut = True
        self.sync_seconds = self._stopwatch() - began

    def total_seconds(self) -> float:
        return self._stopwatch() - self._submitted


def merge_writes(writes: list[Write]) -> list[Write]:
    """Merge `writes` into as few as possible with the same result on disk; the merged ones have no responses.

    A write whose entries replace earlier ones starts a new batch, because a batch is contiguous. Only the last hard
    state of a batch is written, after its entries: no response is sent before the whole batch is on disk.
    """
    merged: list[Write] = []
    for write in writes:
        entries, state = write.entries, write.hard_state
        last = merged[-1] if merged else None
        if last is not None and (not entries or not last.entries or entries[0].index == last.entries[-1].index + 1):
            last.entries += entries
            last.hard_state = state or last.hard_state
        else:
            merged.append(Write(list(entries), state, None, [], write.must_sync))
    return [write for write in merged if write.entries or write.hard_state is not None]
