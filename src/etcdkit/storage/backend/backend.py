"""The key-value store of a member: LMDB with a write buffer in front of it.

    put, delete --> live buffer --freeze--> frozen buffer --commit--> LMDB
    get, scan   <-- live buffer <---------- frozen buffer <---------- one long-lived read transaction

Rules
  * LMDB at its consistent index, plus the WAL after it, is the truth. The effects of entries, their consistent index
    and their term are always written in one LMDB transaction.
  * A buffer is frozen only at a boundary: right after end_entry (or end_batch), when it holds no effect of a
    half-applied entry. It is frozen every `batch_interval_seconds`, at `batch_limit` operations, or at 16 MiB.
  * One commit is in flight at a time. Reads merge three layers: live buffer, frozen buffer, LMDB. The read transaction
    is renewed before the frozen buffer is dropped. The records of a large deletion wait beside the buffers, in
    `AppendedRecords`.
  * The map cannot grow under a view. While it waits, callers delay new views; before it is full, apply pauses.
  * Only open, flush, hash and close block. poll() advances the commit and the background jobs.
  * Any failure poisons the backend, also a failure of the member (`fail`): every later write, read or poll raises
    StorageError, and nothing more is committed. The member stops; a restart finds the last commit and replays the WAL.

The file is long because writing, reading and committing share the two buffers, and a put must not pay for one more
call.

Not thread-safe: only the event loop's thread calls it. It does not use asyncio; the worker thread calls `wake` when
poll() has something new to do.
"""

from __future__ import annotations

import os
import resource
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import repeat
from pathlib import Path
from typing import Any, Final, NoReturn

import lmdb

from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.storage.backend.appended import AppendedRecords
from etcdkit.storage.backend.buffer import PoisonedTables, Table, Tables, empty_tables, items_between
from etcdkit.storage.backend.cache import ValueCache
from etcdkit.storage.backend.commit import Commit
from etcdkit.storage.backend.defragment_job import DefragmentJob
from etcdkit.storage.backend.export_job import ExportJob
from etcdkit.storage.backend.full_disk import explain_failure
from etcdkit.storage.backend.hashing import HashJob
from etcdkit.storage.backend.install_job import InstallJob
from etcdkit.storage.backend.jobs import Job, JobError, Jobs
from etcdkit.storage.backend.map_size import MAP_BYTES
from etcdkit.storage.backend.reader import CHUNK_ITEMS, BackendReader, Item, collect_items, iterate_merged
from etcdkit.storage.backend.store_cleanup import StoreCleanup
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.backend.view import BackendView
from etcdkit.storage.backend.worker import Worker
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket

# A buffer of this size is frozen at once: this limits the size of one commit.
FREEZE_BYTES: Final = 16 * 1024 * 1024
# If a commit is in flight and the live buffer has this size, apply must pause: this limits the memory.
CONGESTED_BYTES: Final = 64 * 1024 * 1024
# Memory that an item takes besides its value: key, page header, dict entry.
ITEM_BYTES: Final = 64
# A read of many records copies this much out of LMDB before other requests run: about a millisecond.
READ_BYTES_MAX: Final = 512 * 1024
# It ends earlier after this time, if pages had to come from the disk.
READ_SECONDS_MAX: Final = 0.003
# How often flush checks whether a job still holds commits back.
HOLD_POLL_SECONDS: Final = 0.001
# A killed child process leaves its LMDB reader slot, which pins pages until `reader_check` frees it.
READER_CHECK_SECONDS: Final = 10.0

# Ten commits a second: enough for several minutes between two scrapes of the metrics.
COMMIT_DURATIONS_MAX: Final = 4096

assert FREEZE_BYTES < CONGESTED_BYTES

_MISSING: Final[Any] = object()
_EMPTY: Final = empty_tables()


class Backend:
    """The buckets of one member. Make it with `Backend.open`."""

    def __init__(
        self,
        store: StoreFolder,
        version: StoreVersion,
        *,
        batch_interval_seconds: float,
        batch_limit: int,
        map_size: int,
        wake: Callable[[], None] | None,
    ) -> None:
        self._store = store
        self._version = version
        self._batch_interval_seconds = batch_interval_seconds
        self._batch_limit = batch_limit
        self._map_size = map_size
        self._live: Any = empty_tables()  # Tables, or PoisonedTables.
        self._frozen: Any = _EMPTY
        self._appended = AppendedRecords()
        self._ops = 0  # Operations in the live buffer.
        self._bytes = 0  # Their approximate size.
        self._has_deletes = False  # In the live buffer.
        self._frozen_bytes = 0
        self._boundary_ops = 0  # Invariant: equals _ops exactly when no entry is half applied.
        self._commit: Commit | None = None
        self._commit_began = 0.0
        # Seconds from freezing to durable, for metrics. If nothing takes them, the oldest are dropped.
        self._commit_durations: deque[float] = deque(maxlen=COMMIT_DURATIONS_MAX)
        self._jobs = Jobs()
        self._cache = ValueCache()
        self._cleanup = StoreCleanup(store)
        self._is_commit_asked = False
        # WAL not synced yet: the raft loop applied an entry before the WAL holds it durably, so no commit may begin.
        self.is_wal_unsynced = False
        self.is_map_waiting = False  # It must grow, and waits for the open views to end.
        self._dirty_since: float | None = None
        self._next_reader_check = 0.0
        self._error: StorageError | None = None
        self._is_closed = False
        self._index = self._term = 0
        self._frozen_index = self._committed_index = 0
        self._renew_reader()
        self._read_indexes()
        self._worker = Worker(wake)

    @classmethod
    def open(
        cls,
        directory: Path | str | os.PathLike[str],
        *,
        batch_interval_seconds: float = 0.1,
        batch_limit: int = 10_000,
        map_size: int = MAP_BYTES,
        wake: Callable[[], None] | None = None,
    ) -> Backend:
        """Open the store in `directory`/store (a member's folder); create an empty one if there is none."""
        store = StoreFolder(Path(directory) / "store")
        version: StoreVersion | None = None
        try:
            version = store.open_current(map_size)
            return cls(
                store,
                version,
                batch_interval_seconds=batch_interval_seconds,
                batch_limit=batch_limit,
                map_size=map_size,
                wake=wake,
            )
        except BaseException as error:
            if version is not None:
                version.close()
            store.close()
            if isinstance(error, (lmdb.Error, OSError)):
                raise StorageError(f"cannot open the store {store.directory}: {error}") from error
            raise

    # -- writing

    def put(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        """Set a key, in the live buffer."""
        self._live[bucket][key] = value
        self._ops += 1
        self._bytes += len(value) + ITEM_BYTES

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
        self._ops += count
        self._bytes += value_bytes + ITEM_BYTES * count

    def delete(self, bucket: Bucket, key: bytes) -> None:
        """Remove a key, if it exists."""
        self._live[bucket][key] = None
        self._has_deletes = True
        self._ops += 1
        self._bytes += ITEM_BYTES

    def end_entry(self, index: int, term: int) -> None:
        """Move the consistent index to `index`: all effects of that entry are in the buffer."""
        if index < self._index:
            raise InvariantError(f"consistent index would go back from {self._index} to {index}")
        self._index = index
        self._term = term
        self._boundary_ops = self._ops
        if self._ops >= self._batch_limit or self._bytes >= FREEZE_BYTES:
            self._maybe_freeze()

    def end_batch(self) -> None:
        """Mark writes outside of entries (a batch of a compaction, bootstrap) as complete. Not inside an entry."""
        self._boundary_ops = self._ops

    # -- reading

    def get(self, bucket: Bucket, key: bytes) -> bytes | None:
        """Return the value of a key."""
        value = self._live[bucket].get(key, _MISSING)
        if value is _MISSING:
            value = self._frozen[bucket].get(key, _MISSING)
            if value is _MISSING:
                try:
                    value = self._reader.get(bucket, key)
                except lmdb.Error as error:
                    self._poison(error)
                if value is None and bucket == buckets.KEY:
                    return self._appended.get(key)
        return value  # type: ignore[no-any-return]

    def get_records(self, records: Sequence[bytes]) -> list[bytes | None]:
        """Return the values of the first of `records` of the bucket `key`: at least one, and up to READ_BYTES_MAX.

        Values that were read recently come from the cache and do not count.
        """
        return self._cache.get_many(records, self._fetch_records)

    def _fetch_records(self, records: Sequence[bytes]) -> list[bytes | None]:
        live: Table = self._live[buckets.KEY]
        frozen: Table = self._frozen[buckets.KEY]
        get, db = self._reader.get_stored, self._reader.dbs[buckets.KEY]
        values: list[bytes | None] = []
        size = 0
        give_back_at, faults = time.perf_counter() + READ_SECONDS_MAX, -1
        try:
            for record in records:
                value: bytes | None
                if record in live:
                    value = live[record]
                elif record in frozen:
                    value = frozen[record]
                else:
                    value = get(record, None, db)
                    if value is None:
                        value = self._appended.get(record)
                values.append(value)
                if value is not None:
                    size += len(value)
                    if size >= READ_BYTES_MAX:
                        break
                if len(values) % 4 == 0 and time.perf_counter() > give_back_at:
                    known, faults = faults, resource.getrusage(resource.RUSAGE_THREAD).ru_majflt
                    if 0 <= known < faults:
                        break
        except lmdb.Error as error:
            self._poison(error)
        return values

    def get_many(self, bucket: Bucket, keys: Iterable[bytes]) -> list[bytes | None]:
        """Return the values of many keys, in their order."""
        live: Table = self._live[bucket]
        frozen: Table = self._frozen[bucket]
        if bucket in buckets.WITH_LONG_KEYS or self._appended.parts:
            return [self.get(bucket, key) for key in keys]
        get, db = self._reader.get_stored, self._reader.dbs[bucket]
        try:
            if not live and not frozen:
                return list(map(get, keys, repeat(None), repeat(db)))
            return [live[key] if key in live else frozen[key] if key in frozen else get(key, None, db) for key in keys]
        except lmdb.Error as error:
            self._poison(error)

    def scan(self, bucket: Bucket, start: bytes, end: bytes | None, limit: int = 0) -> list[Item]:
        """Return the items with start <= key < end (None: to the last), sorted, `limit` at most (0: all)."""
        overlay = items_between(self._frozen[bucket], start, end)
        overlay.update(items_between(self._live[bucket], start, end))
        size = min(limit or CHUNK_ITEMS, CHUNK_ITEMS)
        chunks = iterate_merged(self._reader, overlay, self._appended.parts, bucket, start, end, size)
        try:
            return collect_items(chunks, limit)
        except (lmdb.Error, StorageError) as error:
            self._poison(error)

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

    # -- committing

    def poll(self, now: float) -> None:
        """Advance the commit and the jobs without blocking. Call it every turn; `now` is a monotonic clock."""
        if self._error is not None:
            raise StorageError(f"the backend has failed: {self._error}") from self._error
        try:
            if self._commit is not None:
                if self._commit.advance():
                    self._reap()
            elif self._is_commit_due(now):
                self._maybe_freeze()
            if self.is_map_waiting and self._commit is None and self._jobs.holder is None:
                self._grow_map()
            if self._appended.has_garbage:
                self._appended.free_some()
            if self._jobs:
                self._step_jobs(now)
            if now >= self._next_reader_check:
                self._next_reader_check = now + READER_CHECK_SECONDS
                self._version.env.reader_check()
                self._cleanup.sweep()
        except (lmdb.Error, StorageError) as error:
            self._poison(error)

    def commit_soon(self) -> None:
        """Make the next poll freeze the buffer without waiting for the interval. See `committed_index`."""
        self._is_commit_asked = True

    def is_congested(self) -> bool:
        """Return whether apply must pause, because the disk is too slow, or the map is about to be full."""
        if self.is_map_waiting and not self._version.has_room(self.size_bytes()):
            return True
        return self._bytes >= CONGESTED_BYTES and (self._commit is not None or self._jobs.holder is not None)

    def is_disk_busy(self) -> bool:
        """Return whether a whole store may be being copied or removed: then other syncs can take long."""
        return self._jobs.holder is not None or self._cleanup.is_removing

    def has_work(self) -> bool:
        """Return whether poll() should be called again at once, not only at the next tick."""
        if self._commit is not None and (not self._commit.needs_thread() or self._worker.is_done()):
            return True
        return self._appended.has_garbage or self._jobs.need_poll()

    def fail(self, error: BaseException) -> None:
        """Stop all commits, because the member cannot continue.

        An entry may be half applied, and only the WAL has it completely: a restart applies it again.
        """
        if self._error is None:
            self._set_failed(StorageError(f"the member has failed: {error}"))

    def flush(self) -> None:
        """Commit everything, blocking. At a boundary only."""
        if self._boundary_ops != self._ops:
            raise InvariantError("flush inside of an entry")
        while True:
            if self._error is not None:
                raise StorageError(f"the backend has failed: {self._error}") from self._error
            if self.is_wal_unsynced:
                raise InvariantError("flush of what the log does not hold yet")
            try:
                self._finish_commit()
                self._wait_for_holder()
                if not self._maybe_freeze():
                    return
            except (lmdb.Error, StorageError) as error:
                self._poison(error)

    def close(self) -> None:
        """Commit what is complete, unless the backend has failed, and release all resources."""
        if self._is_closed:
            return
        self._is_closed = True
        self._jobs.cancel()
        try:
            if self._error is None and self._boundary_ops == self._ops:
                self.flush()
        finally:
            self._let_go()

    # -- background jobs

    def start_export(self, target: Path | int, on_decided: Callable[[], None] | None = None) -> ExportJob:
        """Begin to write the store as a bbolt file to `target`: a path, or the descriptor of a stream.

        Backend.poll advances the job. `on_decided` is called when the content is decided: everything up to that moment.
        """
        job = ExportJob(self, target, on_decided)
        self._jobs.add(job)
        return job

    def start_defragment(self) -> DefragmentJob:
        """Begin to replace the store by a compact copy. poll() advances the job; the job's poll() tells the end."""
        job = DefragmentJob(self, self._store, self._worker, map_size=self._map_size)
        self._jobs.add(job)
        return job

    def start_install(
        self,
        path: Path,
        build: Callable[[StoreFolder, Path], Path],
        read: Callable[[BackendReader], Any],
        on_replaced: Callable[[Any], None],
    ) -> InstallJob:
        """Begin to replace the content of the store by that of the file at `path`, for example a received snapshot.

        On the worker thread, `build` makes the new store version. `on_replaced` gets the result of `read` at the moment
        from which the backend has the new content.
        """
        make = partial(build, self._store, path)
        job = InstallJob(self, self._store, self._worker, make, read, on_replaced, map_size=self._map_size)
        self._jobs.add(job)
        return job

    def open_view(self) -> BackendView:
        """Return a view of what is readable now; the caller closes it. Raise JobError."""
        overlays = [{**self._frozen[bucket], **self._live[bucket]} for bucket in buckets.ALL]
        try:
            return BackendView(self._version, overlays, self._appended.parts[:])
        except StorageError as error:  # too many read transactions are open: the store itself is fine
            raise JobError(f"view: {error}") from error

    def start_hash(self) -> HashJob:
        """Begin to hash what is readable now; the caller calls its `step`. Only at a boundary. Raise JobError."""
        if self._boundary_ops != self._ops:
            raise InvariantError("hash inside of an entry")
        return HashJob(self.open_view(), consistent_index=self._index)

    def hash(self) -> int:
        """Return the hash of everything, blocking."""
        job = self.start_hash()
        while not job.step():
            pass
        return job.crc

    # -- for jobs (jobs.Host)

    @property
    def version(self) -> StoreVersion:
        """The store version in use."""
        return self._version

    def hold_commits(self, job: Job) -> bool:
        """Prevent new commits; return False if another job already does."""
        return self._jobs.hold(job)

    def may_hold(self, job: Job) -> bool:
        """Return whether `hold_commits` would succeed now."""
        return self._jobs.may_hold(job)

    def commit_held(self, job: Job) -> bool:
        """Start to commit the whole buffer, for the job that holds commits back; return False if it must wait."""
        if self._jobs.holder is not job:
            raise InvariantError("a job that does not hold commits asked for one")
        if self._commit is not None or self._boundary_ops != self._ops:
            return False
        self._freeze()
        return True

    def is_committing(self) -> bool:
        """Return whether a commit is in flight."""
        return self._commit is not None

    def release_commits(self, job: Job) -> None:
        """Allow commits again."""
        self._jobs.release(job)

    def adopt_version(self, version: StoreVersion) -> None:
        """Switch to a store version with the same content. The old one is removed when nothing reads it any more."""
        if self._commit is not None:
            raise InvariantError("the store's version was swapped under a commit")
        old, old_reader = self._version, self._reader
        self._version = version
        self._renew_reader()
        old_reader.close()
        del old_reader  # before another thread closes its version
        self._cleanup.add(old)

    def replace_version(self, version: StoreVersion) -> None:
        """Switch to a store version with other content: that of a received snapshot. The buffers are dropped."""
        self._cache.clear()
        self._live = empty_tables()
        self._frozen = _EMPTY
        self._appended = AppendedRecords()
        self._ops = self._boundary_ops = self._bytes = self._frozen_bytes = 0
        self._has_deletes = False
        self._dirty_since = None
        self._is_commit_asked = False
        self.adopt_version(version)
        self._read_indexes()

    def take_commit_durations(self) -> list[float]:
        """Return how long each commit since the last call took, in seconds."""
        durations = list(self._commit_durations)
        self._commit_durations.clear()
        return durations

    # -- sizes

    def size_bytes(self) -> int:
        """Return the size of the database with its free pages and the buffers: etcd's dbSize."""
        return self._file_bytes + self._bytes + self._frozen_bytes

    def size_in_use_bytes(self) -> int:
        """Return the size without free pages: etcd's dbSizeInUse."""
        return self._used_bytes + self._bytes + self._frozen_bytes

    def overhead_bytes(self) -> int:
        """Return by how much the same content is larger here than in bbolt, which puts small buckets on one page."""
        return min(buckets.COUNT * self._page_bytes, self._file_bytes)

    # -- internal

    def _is_commit_due(self, now: float) -> bool:
        if not self._ops and self._index == self._frozen_index:
            return False
        if self._dirty_since is None:
            self._dirty_since = now
        return (
            now - self._dirty_since >= self._batch_interval_seconds
            or self._ops >= self._batch_limit
            or self._bytes >= FREEZE_BYTES
            or self._is_commit_asked
        )

    def _maybe_freeze(self) -> bool:
        """Start a commit of the live buffer, if it is dirty, at a boundary, and nothing prevents a commit."""
        if self._commit is not None or self._jobs.holder is not None or self._boundary_ops != self._ops:
            return False
        if self.is_wal_unsynced:
            return False
        return self._freeze()

    def _freeze(self) -> bool:
        if not self._ops and self._index == self._frozen_index:
            return False
        self._grow_map()
        tables: Tables = self._live
        if self._index != self._frozen_index:
            tables[buckets.META][meta.CONSISTENT_INDEX] = meta.encode_u64(self._index)
            tables[buckets.META][meta.TERM] = meta.encode_u64(self._term)
        self._commit_began = time.perf_counter()
        self._commit = Commit(
            self._version,
            self._worker,
            tables,
            self._appended.freeze(),
            has_deletes=self._has_deletes,
            buffer_bytes=self._bytes,
            buffer_items=self._ops,
        )
        self._frozen = tables
        self._frozen_bytes = self._bytes
        self._frozen_index = self._index
        self._live = empty_tables()
        self._ops = self._boundary_ops = self._bytes = 0
        self._has_deletes = False
        self._dirty_since = None
        self._is_commit_asked = False
        return True

    def _grow_map(self) -> None:
        """Make the map larger if the next commits may need it. No commit is in flight."""
        size = self._version.find_larger_map(self._file_bytes + self._bytes)
        self.is_map_waiting = size is not None and self._version.pins > 0
        if size is not None and not self.is_map_waiting:
            self._reader.close()
            try:
                self._version.resize_map(size)
            except lmdb.Error as error:
                self._poison(error)
            self._renew_reader()

    def _finish_commit(self) -> None:
        """Wait until the commit in flight is on disk."""
        commit = self._commit
        while commit is not None:
            if commit.needs_thread():
                self._worker.wait()
            if commit.advance():
                self._reap()
                return

    def _reap(self) -> None:
        """Drop the frozen buffer: it is on disk, and reads find it there from now on."""
        old_reader = self._reader
        self._renew_reader()
        old_reader.close()
        self._commit = None
        self._frozen = _EMPTY
        self._appended.drop_frozen()
        self._frozen_bytes = 0
        self._committed_index = self._frozen_index
        self._commit_durations.append(time.perf_counter() - self._commit_began)

    def _read_indexes(self) -> None:
        self._index = meta.decode_u64(self._reader.get(buckets.META, meta.CONSISTENT_INDEX))
        self._term = meta.decode_u64(self._reader.get(buckets.META, meta.TERM))
        self._frozen_index = self._committed_index = self._index

    def _renew_reader(self) -> None:
        self._reader = BackendReader(self._version)
        page_bytes: int = self._version.env.stat()["psize"]
        self._page_bytes = page_bytes
        self._file_bytes = (self._version.env.info()["last_pgno"] + 1) * page_bytes
        self._used_bytes = min(self._file_bytes, self._reader.pages_in_use() * page_bytes)

    def _poison(self, error: Exception) -> NoReturn:
        failure = error if isinstance(error, StorageError) else StorageError(f"backend: {error}")
        if self._error is None:
            failure = explain_failure(failure, self._version.path)
        self._set_failed(failure)
        raise failure from error

    def _set_failed(self, failure: StorageError) -> None:
        self._error = failure
        self._live = self._frozen = PoisonedTables(failure)

    def _step_jobs(self, now: float) -> None:
        if self._jobs.step(now):
            self._version.env.reader_check()  # A killed child process leaves its reader slot.

    def _wait_for_holder(self) -> None:
        """Block until no job holds commits back."""
        while self._jobs.holder is not None:
            self._step_jobs(time.monotonic())
            self._finish_commit()
            if self._jobs.holder is not None:
                time.sleep(HOLD_POLL_SECONDS)

    def _let_go(self) -> None:
        if self._commit is not None:
            self._commit.abandon()
        self._worker.close()
        self._reader.close()
        self._version.close()
        self._cleanup.close()
        self._store.close()
