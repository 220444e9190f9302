"""Commits one frozen buffer to LMDB.

    begin (thread) -> fill, in slices (loop thread) -> commit with fsync (thread) -> done

The loop thread fills the transaction because py-lmdb takes and drops the GIL for every item, and a thread that competes
for the GIL with a busy loop needs 0.4 ms per item on average (10,000 items: 4.3 s; on the loop: 1.1 ms). The worker
thread runs only begin and commit: they block, and LMDB ties them to one thread.

One transaction holds everything, including the consistent index, the term and the checksums.

So `Backend.poll` must follow each apply, and commits keep up only if a turn's writes can be added in about 1 ms. Code
that waits for a commit must ask for it with `commit_soon`, because small changes wait for each other.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Any, Final

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.buffer import Table, Tables
from etcdkit.storage.backend.jobs.journal import Journal
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.backend.worker import Worker
from etcdkit.storage.backend.writer import BackendWriter
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket

# Limits for one call, so that a turn of the loop stays short: about 0.3 ms.
SLICE_ITEMS: Final = 512
SLICE_BYTES: Final = 256 * 1024
# Records to delete are old: their pages may have to come from the disk, half a millisecond each.
SLICE_DELETES: Final = 64
# After a slice that did read from the disk. Later slices double again.
SLICE_ITEMS_COLD: Final = 8

_BEGINNING: Final = 0
_FILLING: Final = 1
_COMMITTING: Final = 2


class _Run:
    """The remaining writes of one table: that of a bucket, or one part of the appended records."""

    __slots__ = ("bucket", "items")

    def __init__(self, bucket: Bucket, table: Table) -> None:
        self.bucket = bucket
        self.items: Iterator[tuple[bytes, Any]] = iter(table.items())


class Commit:
    """Writes one buffer into LMDB; `advance` it until it returns True."""

    def __init__(
        self,
        version: StoreVersion,
        worker: Worker,
        tables: Tables,
        appended: list[Table],
        *,
        has_deletes: bool,
        buffer_bytes: int,
        buffer_items: int,
    ) -> None:
        self.journal: Journal | None = None  # gets the changes, too; set it before the first `advance`
        self._version = version
        self._worker = worker
        self._tables = tables
        self._appended = appended
        bytes_per_item = buffer_bytes // max(1, buffer_items) + 1
        self._items_max = max(1, min(SLICE_DELETES if has_deletes else SLICE_ITEMS, SLICE_BYTES // bytes_per_item))
        self._slice_items = self._items_max
        self._stage = _BEGINNING
        self._txn: Any = None
        self._writer: BackendWriter | None = None
        self._runs: list[_Run] = []
        env = version.env
        worker.submit(lambda: env.begin(write=True))

    def advance(self) -> bool:
        """Do what can be done without blocking; return whether the commit is on disk.

        Raise StorageError or lmdb.Error.
        """
        if self._stage == _FILLING:
            self._fill_slice()
            return False
        if not self._worker.is_done():
            return False
        result = self._worker.take_result()
        if self._stage == _COMMITTING:
            self._version.confirm_commit()
            return True
        self._txn = result
        self._writer = BackendWriter(self._version, result)
        # The appended records come first: the buffer may delete some of them.
        self._runs = [_Run(buckets.KEY, part) for part in self._appended]
        self._runs += [_Run(bucket, self._tables[bucket]) for bucket in buckets.ALL if self._tables[bucket]]
        self._stage = _FILLING
        return False

    def needs_thread(self) -> bool:
        """Return whether the commit waits for the worker thread."""
        return self._stage != _FILLING

    def abandon(self) -> None:
        """Release the write lock after a failure. Blocks."""
        if self._worker.is_busy:
            self._worker.wait()
            try:
                result = self._worker.take_result()
            except StorageError:
                return
            if self._stage == _COMMITTING:
                return
            self._txn = result
        if self._txn is not None and self._stage != _COMMITTING:
            self._worker.submit(self._txn.abort)
            self._worker.wait()
            self._worker.take_result()

    def _fill_slice(self) -> None:
        assert self._writer is not None
        if not self._runs:
            self._writer.finish()
            self._writer = None  # its cursor is freed on this thread
            self._stage = _COMMITTING
            self._worker.submit(self._commit)
            return
        run = self._runs[0]
        items = list(islice(run.items, self._slice_items))
        disk_reads = self._version.prefetcher.disk_reads
        self._writer.write(run.bucket, items)
        if self.journal is not None:
            self.journal.add(run.bucket, items)
        if len(items) < self._slice_items:
            self._runs.pop(0)
        is_cold = self._version.prefetcher.disk_reads != disk_reads
        self._slice_items = min(SLICE_ITEMS_COLD if is_cold else 2 * self._slice_items, self._items_max)

    def _commit(self) -> None:
        self._txn.commit()
        if self.journal is not None:
            self.journal.flush()
