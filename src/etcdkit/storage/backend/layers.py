"""The content of a backend, in three layers: writes go to the first, reads merge all.

    put, delete --> live buffer --freeze--> frozen buffer --commit--> LMDB
    get, scan   <-- live buffer <---------- frozen buffer <---------- one long-lived read transaction

Rules
  * The read transaction is renewed before the frozen buffer is dropped.
  * The records of a large deletion wait beside the buffers, in `AppendedRecords`.
  * Any failure poisons the layers: every later write or read raises StorageError.

When to freeze and commit is decided in `committer`.
"""

from collections.abc import Sequence
from time import perf_counter
from typing import Any, Final, NoReturn

import lmdb

from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.storage.backend.appended import AppendedRecords
from etcdkit.storage.backend.buffer import PoisonedTables, Table, Tables, empty_tables, items_between
from etcdkit.storage.backend.cache import SHARED_BYTES_MIN, ValueCache
from etcdkit.storage.backend.checksums.verifier import Verifier
from etcdkit.storage.backend.chunks import collect_items
from etcdkit.storage.backend.commit import Commit
from etcdkit.storage.backend.damage import LMDB_DAMAGE
from etcdkit.storage.backend.full_disk import explain_failure
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.backend.prefetch import Prefetcher
from etcdkit.storage.backend.reader import CHUNK_ITEMS, BackendReader, Item, iterate_merged
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.backend.view import BackendView
from etcdkit.storage.backend.worker import Worker
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket

# Memory that an item takes besides its value: key, page header, dict entry.
ITEM_BYTES: Final = 64
# A read of many records copies this much out of LMDB before other requests run: about a millisecond.
READ_BYTES_MAX: Final = 512 * 1024
# It ends earlier if so many records had to come from the disk; with read-ahead, which may load megabytes, after one.
DISK_READS_MAX: Final = 4

_MISSING = sentinel("_MISSING")
_EMPTY: Final = empty_tables()


class Layers:
    """The buffers and LMDB under them. It is the base of `Backend`, so that a put pays for no further call."""

    def __init__(self, version: StoreVersion) -> None:
        self.version = version
        self.error: StorageError | None = None
        self.live_ops = 0  # Operations in the live buffer.
        self.live_bytes = 0  # Their approximate size.
        # WAL not synced yet: the raft loop applied an entry before the WAL holds it durably, so no commit may begin.
        self.is_wal_unsynced = False
        self._live: Any = empty_tables()  # Tables, or PoisonedTables.
        self._frozen: Any = _EMPTY
        self._appended = AppendedRecords()
        self.changed_buckets = 0  # In the live buffer, by `put` or `delete`: a bit for each.
        self._has_deletes = False  # In the live buffer.
        self._frozen_bytes = 0
        self._boundary_ops = 0  # Invariant: equals live_ops exactly when no entry is half applied.
        self._cache = ValueCache()
        self._has_looked_up = False  # In LMDB, since the backend last counted its disk reads.
        self._index = self._term = self._frozen_index = self._committed_index = 0
        self._checksum_bytes = 0  # The most that this store version has had: freed pages stay in its file.
        self._renew_reader()
        # A member reads the bucket `key` anyway, to build its index.
        self._reader.verify([bucket for bucket in buckets.ALL if bucket != buckets.KEY])
        self._read_indexes()
        version.slack.measure(self._reader.txn)
        self.renew_size_in_use()

    # -- writing

    def put(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        """Set a key, in the live buffer."""
        self._live[bucket][key] = value
        self.changed_buckets |= 1 << bucket
        self.live_ops += 1
        self.live_bytes += len(value) + ITEM_BYTES

    def append_records(self, parts: list[Table], value_bytes: int) -> None:
        """Add records to the bucket `key`, without copying several parts. `value_bytes` is the size of all values.

        The keys must ascend, and be above all earlier ones. No part may be empty, or be changed later.
        """
        table = self._live[buckets.KEY]
        if len(parts) == 1:  # each part costs a commit one more turn
            table.update(parts[0])
        else:
            self._appended.parts += parts
        count = sum([len(part) for part in parts])
        self.live_ops += count
        self.live_bytes += value_bytes + ITEM_BYTES * count

    def delete(self, bucket: Bucket, key: bytes) -> None:
        """Remove a key, if it exists."""
        self._live[bucket][key] = None
        self.changed_buckets |= 1 << bucket
        self._has_deletes = True
        self.live_ops += 1
        self.live_bytes += ITEM_BYTES

    def end_entry(self, index: int, term: int) -> None:
        """Move the consistent index to `index`: all effects of that entry are in the buffer."""
        if index < self._index:
            raise InvariantError(f"consistent index would go back from {self._index} to {index}")
        self._index = index
        self._term = term
        self._boundary_ops = self.live_ops

    def end_batch(self) -> None:
        """Mark writes outside of entries (a batch of a compaction, bootstrap) as complete. Not inside an entry."""
        self._boundary_ops = self.live_ops

    # -- reading

    def get(self, bucket: Bucket, key: bytes) -> bytes | None:
        """Return the value of a key."""
        value = self._live[bucket].get(key, _MISSING)
        if value is _MISSING:
            value = self._frozen[bucket].get(key, _MISSING)
            if value is _MISSING:
                self._has_looked_up = True
                try:
                    return self._read_shared(key) if bucket == buckets.KEY else self._reader.get(bucket, key)
                except (lmdb.Error, StorageError) as error:
                    self._poison(error)
        return value  # type: ignore[no-any-return]

    def _read_shared(self, record: bytes) -> bytes | None:
        """Writes that conflict on one key all return its value, and their responses cannot wait for memory."""
        value = self._read_record(record)
        if value is None or len(value) < SHARED_BYTES_MIN:
            return value
        return self._cache.share(record, value)

    def _read_record(self, record: bytes) -> bytes | None:
        """Return a record of the bucket `key` that is in neither buffer."""
        if not self._prefetcher.is_random:
            return self._read_verified(record)
        prefetcher, began = self._prefetcher, perf_counter()
        if record in prefetcher.large_records:
            prefetcher.load_large(self._reader.txn, record)
        elif prefetcher.cold_look_ups:
            prefetcher.load_cold(self._reader.txn, record)
        value = self._read_verified(record)
        if prefetcher.has_waited(began):
            prefetcher.load_around(self._reader.txn, record)
        return value

    def _read_verified(self, record: bytes) -> bytes | None:
        value: bytes | None = self._get_stored(record, None, self._records_db)
        if value is None and (appended := self._appended.get(record)) is not None:
            return appended
        self._verifier.verify(buckets.KEY, record, value)
        return value

    def get_records(self, records: Sequence[bytes]) -> list[bytes | None]:
        """Return the values of the first of `records` of the bucket `key`: at least one, and up to READ_BYTES_MAX.

        Values that were read recently come from the cache and do not count.
        """
        return self._cache.get_many(records, self._fetch_records)

    def _fetch_records(self, records: Sequence[bytes]) -> list[bytes | None]:
        live: Table = self._live[buckets.KEY]
        frozen: Table = self._frozen[buckets.KEY]
        self._has_looked_up = True
        values: list[bytes | None] = []
        size = 0
        prefetcher = self._prefetcher
        disk_reads = prefetcher.count_disk_reads() if len(records) > 1 else 0
        disk_reads_max = disk_reads + (DISK_READS_MAX if prefetcher.is_random else 1)
        try:
            for record in records:
                value: bytes | None
                if record in live:
                    value = live[record]
                elif record in frozen:
                    value = frozen[record]
                else:
                    value = self._read_record(record)
                values.append(value)
                if value is not None:
                    size += len(value)
                    if size >= READ_BYTES_MAX:
                        break
                if len(values) < len(records) and prefetcher.count_disk_reads() >= disk_reads_max:
                    break
        except (lmdb.Error, StorageError) as error:
            self._poison(error)
        return values

    def scan(
        self,
        bucket: Bucket,
        start: bytes,
        end: bytes | None,
        limit: int = 0,
        enough_bytes: int = 0,
        until_disk_read: bool = False,
    ) -> list[Item]:
        """Return the items with start <= key < end (None: to the last), sorted, `limit` at most (0: all).

        The scan also ends with the item at which the values reach `enough_bytes`, unless that is 0. With
        `until_disk_read`, it may end after any item once `disk_reads` has grown.
        """
        overlay = items_between(self._frozen[bucket], start, end)
        overlay.update(items_between(self._live[bucket], start, end))
        size = min(limit or CHUNK_ITEMS, CHUNK_ITEMS)
        chunks = iterate_merged(self._reader, overlay, self._appended.parts, bucket, start, end, size)
        try:
            return collect_items(chunks, limit, enough_bytes, self._prefetcher if until_disk_read else None)
        except (lmdb.Error, StorageError) as error:
            self._poison(error)

    def open_view(self) -> BackendView:
        """Return a view of what is readable now; the caller closes it. Raise JobError."""
        overlays = [{**self._frozen[bucket], **self._live[bucket]} for bucket in buckets.ALL]
        try:
            return BackendView(self.version, overlays, self._appended.parts[:])
        except StorageError as error:
            if self.version.damage is not None:
                self._poison(error)
            # Too many read transactions are open: the store itself is fine.
            raise JobError(f"view: {error}") from error

    @property
    def disk_reads(self) -> int:
        """A number that changes when a read goes to the disk. Sliced work then ends its step."""
        return self._prefetcher.count_disk_reads()

    @property
    def consistent_index(self) -> int:
        """Index of the last entry that was ended. Its effects are readable, but perhaps not on disk yet."""
        return self._index

    @property
    def term(self) -> int:
        """Term of that entry."""
        return self._term

    @property
    def committed_index(self) -> int:
        """The consistent index on disk."""
        return self._committed_index

    # -- sizes

    def size_bytes(self) -> int:
        """Return the size of the database with its free pages and the buffers: etcd's dbSize."""
        return self._file_bytes + self.live_bytes + self._frozen_bytes

    def size_in_use_bytes(self) -> int:
        """Return the estimated size after a defragmentation: etcd's dbSizeInUse."""
        return self._used_bytes + self.live_bytes + self._frozen_bytes

    def free_page_bytes(self) -> int:
        """Return the size of the file's pages that hold nothing. Later commits use them before the file grows."""
        return self._free_page_bytes

    def renew_size_in_use(self) -> None:
        """Take over the store version's latest estimate."""
        txn = self._reader.txn
        page_bytes = min(self._file_bytes, self.version.used_bytes(txn))
        self._free_page_bytes: int = self._file_bytes - page_bytes
        self._used_bytes = page_bytes - self.version.slack.size_bytes(txn)

    def overhead_bytes(self) -> int:
        """Return by how much the same content is larger here than in bbolt: a page for each bucket, and checksums."""
        return min(buckets.COUNT * self._page_bytes + self._checksum_bytes, self._file_bytes)

    # -- for the committer

    @property
    def is_at_boundary(self) -> bool:
        """Whether the live buffer holds no effect of a half-applied entry."""
        return self._boundary_ops == self.live_ops

    @property
    def is_dirty(self) -> bool:
        """Whether there is anything to freeze."""
        return self.live_ops > 0 or self._index != self._frozen_index

    def count_changes(self, bucket: Bucket) -> int:
        """Return how many keys of this bucket have a put or a deletion in the live buffer."""
        return len(self._live[bucket])

    def freeze(self, worker: Worker) -> Commit:
        """Freeze the live buffer together with its consistent index, and begin its commit."""
        if not self.is_at_boundary or self.is_wal_unsynced:
            raise InvariantError("a commit inside of an entry, or of what the log does not hold yet")
        tables: Tables = self._live
        if self._index != self._frozen_index:
            tables[buckets.META][meta.CONSISTENT_INDEX] = meta.encode_u64(self._index)
            tables[buckets.META][meta.TERM] = meta.encode_u64(self._term)
        commit = Commit(
            self.version,
            worker,
            tables,
            self._appended.freeze(),
            has_deletes=self._has_deletes,
            buffer_bytes=self.live_bytes,
            buffer_items=self.live_ops,
        )
        self._frozen, self._frozen_bytes, self._frozen_index = tables, self.live_bytes, self._index
        self._clear_live()
        return commit

    def drop_frozen(self) -> None:
        """The frozen buffer is on disk: reads find it there from now on."""
        self.switch_version(self.version)
        self._frozen, self._frozen_bytes = _EMPTY, 0
        self._appended.drop_frozen()
        self._committed_index = self._frozen_index

    def switch_version(self, version: StoreVersion) -> None:
        """Read the last commit of `version` from now on."""
        if version is not self.version:
            self._checksum_bytes = 0
        old_reader, self.version = self._reader, version
        self._renew_reader()
        old_reader.close()

    def reset(self) -> None:
        """Drop all but the content of LMDB."""
        self._cache.clear()
        self._clear_live()
        self._frozen, self._frozen_bytes = _EMPTY, 0
        self._appended = AppendedRecords()
        self._read_indexes()

    def grow_map(self) -> bool:
        """Make the map larger if the next commits may need it; return False if open views prevent that."""
        size = self.version.find_larger_map(self._file_bytes + self.live_bytes)
        if size is None or self.version.pins > 0:
            return size is None
        self._reader.close()
        try:
            self.version.resize_map(size)
        except lmdb.Error as error:
            self._poison(error)
        self._renew_reader()
        return True

    # -- internal

    def _clear_live(self) -> None:
        self._live = empty_tables()
        self.live_ops = self._boundary_ops = self.live_bytes = self.changed_buckets = 0
        self._has_deletes = False

    def _read_indexes(self) -> None:
        index, term = self._reader.get(buckets.META, meta.CONSISTENT_INDEX), self._reader.get(buckets.META, meta.TERM)
        if index is None and term is not None:  # it was lost before the store got its checksums
            raise self.version.damaged("the applied index is missing")
        self._index, self._term = meta.decode_u64(index), meta.decode_u64(term)
        self._frozen_index = self._committed_index = self._index

    def _renew_reader(self) -> None:
        self._reader = BackendReader(self.version)
        self._prefetcher: Prefetcher = self.version.prefetcher
        self._verifier: Verifier = self._reader.verifier
        self._get_stored: Any = self._reader.get_stored
        self._records_db: Any = self._reader.dbs[buckets.KEY]
        self._checksum_bytes = max(self._checksum_bytes, self.version.checksum_bytes(self._reader.txn))
        self._page_bytes = int(self.version.env.stat()["psize"])
        self._file_bytes = self.version.file_bytes()
        self.renew_size_in_use()

    def _poison(self, error: Exception) -> NoReturn:
        failure = error if isinstance(error, StorageError) else StorageError(f"backend: {error}")
        if isinstance(error, LMDB_DAMAGE) or isinstance(error.__cause__, LMDB_DAMAGE):
            self.version.damaged(str(error))
        if self.version.damage is not None:
            failure = self.version.damage
        elif self.error is None:
            failure = explain_failure(failure, self.version.path)
        self._set_failed(failure)
        if failure is error:
            raise failure
        raise failure from error

    def _set_failed(self, failure: StorageError) -> None:
        self.error = failure
        self._live = self._frozen = PoisonedTables(failure)
