"""The key-value store of a member: LMDB with a write buffer in front of it.

    Backend       opens and closes the store, and drives the others
      Layers        the buffers and LMDB: put, get, scan
      Committer     when a buffer is frozen and committed
      Jobs          export, defragmentation, installation of a snapshot

Rules
  * LMDB at its consistent index, plus the WAL after it, is the truth. The effects of entries, their consistent index
    and their term are always written in one LMDB transaction.
  * Only open, flush, hash and close block. poll() advances the commit and the background jobs.
  * Any failure poisons the backend, also a failure of the member (`fail`): every later write, read or poll raises
    StorageError, and nothing more is committed. The member stops; a restart finds the last commit and replays the WAL.

Not thread-safe: only the event loop's thread calls it. It does not use asyncio; the worker thread calls `wake` when
poll() has something new to do.
"""

import time
from collections.abc import Callable, Generator
from functools import partial
from pathlib import Path
from typing import Any, Final

import lmdb

from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.storage.backend.checksums.scrub import scrub_steps
from etcdkit.storage.backend.committer import CONGESTED_BYTES, Committer
from etcdkit.storage.backend.damage import LMDB_DAMAGE
from etcdkit.storage.backend.deletion_budget import DeletionBudget
from etcdkit.storage.backend.hashing import HashJob
from etcdkit.storage.backend.jobs.defragment_job import DefragmentJob
from etcdkit.storage.backend.jobs.export_job import ExportJob
from etcdkit.storage.backend.jobs.install_job import InstallJob
from etcdkit.storage.backend.jobs.runner import Jobs
from etcdkit.storage.backend.layers import Layers
from etcdkit.storage.backend.map_size import MAP_BYTES
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_cleanup import StoreCleanup
from etcdkit.storage.backend.store_version import STORE_FILE, StoreFolder, StoreVersion
from etcdkit.storage.backend.worker import Worker
from etcdkit.storage.commit_rules import BATCH_INTERVAL_SECONDS_DEFAULT, URGENT_BYTES_MAX
from etcdkit.storage.maintenance_rules import check_copy, check_spare_room

# How often flush checks whether a job still holds commits back.
HOLD_POLL_SECONDS: Final = 0.001
# A killed child process leaves its LMDB reader slot, which pins pages until `reader_check` frees it.
READER_CHECK_SECONDS: Final = 10.0
# Single look-ups do not notice that the store has outgrown the memory, and needs random access.
ACCESS_CHECK_SECONDS: Final = 0.05


class Backend(Layers):
    """The buckets of one member. Make it with `Backend.open`."""

    def __init__(
        self,
        store: StoreFolder,
        version: StoreVersion,
        *,
        batch_interval_seconds: float,
        batch_limit: int,
        urgent_bytes: int,
        congested_bytes: int,
        map_size: int,
        wake: Callable[[], None] | None,
    ) -> None:
        super().__init__(version)
        self._store = store
        self._map_size = map_size
        self._jobs = Jobs()
        self._cleanup = StoreCleanup()
        self._worker = Worker(wake)
        self._committer = Committer(
            self,
            self._worker,
            self._jobs,
            self._cleanup,
            batch_interval_seconds=batch_interval_seconds,
            batch_limit=batch_limit,
            urgent_bytes=urgent_bytes,
            congested_bytes=congested_bytes,
        )
        self._deletions = DeletionBudget(self, self._committer)
        self._next_reader_check = 0.0
        self._next_access_check = 0.0
        self._is_closed = False

    @classmethod
    def open(
        cls,
        place: StoreFolder | Path | str,
        *,
        batch_interval_seconds: float = BATCH_INTERVAL_SECONDS_DEFAULT,
        batch_limit: int = 10_000,
        urgent_bytes: int = URGENT_BYTES_MAX,
        congested_bytes: int = CONGESTED_BYTES,
        map_size: int = MAP_BYTES,
        wake: Callable[[], None] | None = None,
    ) -> Backend:
        """Open the store in a member's directory, or take over a `StoreFolder`. A missing store is created."""
        store = place if isinstance(place, StoreFolder) else StoreFolder(Path(place) / STORE_FILE)
        version: StoreVersion | None = None
        try:
            version = store.open_current(map_size, is_serving=True)
            return cls(
                store,
                version,
                batch_interval_seconds=batch_interval_seconds,
                batch_limit=batch_limit,
                urgent_bytes=urgent_bytes,
                congested_bytes=congested_bytes,
                map_size=map_size,
                wake=wake,
            )
        except BaseException as error:
            if version is not None:
                version.close()
            store.close()
            if version is not None and isinstance(error, LMDB_DAMAGE):
                raise version.damaged(str(error)) from error
            if isinstance(error, (lmdb.Error, OSError)):
                raise StorageError(f"cannot open the store {store.path}: {error}") from error
            raise

    # -- committing

    def end_entry(self, index: int, term: int) -> None:
        super().end_entry(index, term)
        if self._committer.is_buffer_full():
            self._committer.maybe_commit()

    def poll(self, now: float) -> None:
        """Advance the commit and the jobs without blocking. Call it after applying; `now` is a monotonic clock."""
        if self.error is not None:
            raise StorageError(f"the backend has failed: {self.error}") from self.error
        if self.version.damage is not None:  # a view or a job has found it
            self._poison(self.version.damage)
        try:
            self._committer.poll(now)
            if self._appended.has_garbage:
                self._appended.free_some()
            if self._jobs:
                self._step_jobs(now)
            if now >= self._next_reader_check:
                self._next_reader_check = now + READER_CHECK_SECONDS
                self.version.env.reader_check()
                self._cleanup.sweep()
            if now >= self._next_access_check and (self._has_looked_up or self.is_dirty):
                self._has_looked_up = False
                self._next_access_check = now + ACCESS_CHECK_SECONDS
                self._prefetcher.count_disk_reads()
        except (lmdb.Error, StorageError) as error:
            self._poison(error)

    def commit_soon(self) -> None:
        """Make the next poll freeze the buffer without waiting for the interval. See `committed_index`."""
        self._committer.is_commit_asked = True

    def is_committing(self) -> bool:
        """Return whether a commit is in flight."""
        return self._committer.is_committing()

    @property
    def is_map_waiting(self) -> bool:
        """Whether the map must grow, and waits for the open views to end."""
        return self._committer.is_map_waiting

    def take_commit_durations(self) -> list[float]:
        """Return how long each commit since the last call took, in seconds."""
        durations = list(self._committer.durations)
        self._committer.durations.clear()
        return durations

    def is_congested(self) -> bool:
        """Return whether apply must pause, because the disk is too slow, or the map is about to be full."""
        return self._committer.is_congested()

    def is_disk_busy(self) -> bool:
        """Return whether a whole store may be being copied or removed: then other syncs can take long."""
        return self._jobs.holder is not None or self._committer.journal is not None or self._cleanup.is_removing

    def has_work(self) -> bool:
        """Return whether poll() should be called again at once, not only at the next tick."""
        return self._committer.has_work() or self._appended.has_garbage or self._jobs.need_poll()

    def fail(self, error: BaseException) -> None:
        """Stop all commits, because the member cannot continue.

        An entry may be half applied, and only the WAL has it completely: a restart applies it again.
        """
        if self.error is None:
            self._set_failed(StorageError(f"the member has failed: {error}"))

    def flush(self) -> None:
        """Commit everything, blocking. At a boundary only."""
        if not self.is_at_boundary:
            raise InvariantError("flush inside of an entry")
        while True:
            if self.error is not None:
                raise StorageError(f"the backend has failed: {self.error}") from self.error
            if self.is_wal_unsynced:
                raise InvariantError("flush of what the log does not hold yet")
            try:
                self._committer.wait()
                self._wait_for_holder()
                if not self._committer.maybe_commit():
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
            if self.error is None and self.version.damage is None and self.is_at_boundary:
                self.flush()
        finally:
            self._committer.abandon()
            self._worker.close()
            self._reader.close()
            self.version.close()
            self._cleanup.close()
            self._store.close()

    # -- compaction

    def admit_deletions(self, keys: list[bytes], quota_bytes: int, *, may_grow: bool) -> int:
        """Return how many of these sorted revisions may be deleted now. The caller must delete them at once.

        With `may_grow`, the file may grow while it is far below `quota_bytes`. Raise OSError if the disk is full.
        """
        try:
            return self._deletions.admit(self._reader, keys, quota_bytes, may_grow)
        except lmdb.Error as error:
            self._poison(error)

    def are_deletions_committed(self) -> bool:
        """Return whether all admitted deletions are on disk."""
        return self._deletions.is_committed(self._reader)

    def end_deletions(self) -> Generator[None]:
        """Return the steps that bring `size_in_use_bytes` up to date after a compaction. Begin them at once."""
        return self._deletions.end_steps(self._reader)

    # -- background jobs

    def start_export(self, on_decided: Callable[[], None] | None = None, is_native: bool = False) -> ExportJob:
        """Begin to stream the store, as bbolt or in its own format. The caller must close the job. Raise OSError.

        Backend.poll advances the job. `on_decided` is called when the content is decided: everything up to that moment.
        """
        job = ExportJob(self._committer, on_decided, is_native)
        self._jobs.add(job)
        return job

    def check_spare_room(self) -> None:
        """Raise OSError unless the disk has plenty of room for another copy of the store."""
        check_spare_room(self.version.path.parent, store_bytes=self.size_bytes())

    def needs_space_of_replaced_store(self) -> bool:
        """Return whether a copy of the store does not fit now, and a replaced version or a spool is yet to be freed."""
        self._cleanup.sweep()
        is_exported = any(isinstance(job, ExportJob) and job.holds_space for job in self._jobs)
        if not is_exported and not self._cleanup.holds_space:
            return False
        size = self.size_in_use_bytes()
        try:
            check_copy(self.version.path.parent, store_bytes=size, missing_bytes=size)
        except OSError:
            return True
        return False

    def start_defragment(self) -> DefragmentJob:
        """Begin to replace the store by a repacked copy. poll() advances the job; the job's poll() tells the end."""
        job = DefragmentJob(self._committer, self._store, map_size=self._map_size)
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
        job = InstallJob(self._committer, self._store, self._worker, make, read, on_replaced, map_size=self._map_size)
        self._jobs.add(job)
        return job

    def start_hash(self) -> HashJob:
        """Begin to hash what is readable now; the caller calls its `step`. Only at a boundary. Raise JobError."""
        if not self.is_at_boundary:
            raise InvariantError("hash inside of an entry")
        return HashJob(self.open_view(), consistent_index=self._index)

    def start_scrub(self) -> Generator[int]:
        """Begin to verify all that is committed. Each step yields the bytes that it read, or raises StorageError."""
        return scrub_steps(lambda: self._reader)

    def hash(self) -> int:
        """Return the hash of everything, blocking."""
        job = self.start_hash()
        while not job.step():
            pass
        return job.crc

    # -- internal

    def _step_jobs(self, now: float) -> None:
        if self._jobs.step(now):
            self.version.env.reader_check()  # A killed child process leaves its reader slot.

    def _wait_for_holder(self) -> None:
        """Block until no job holds commits back."""
        while self._jobs.holder is not None:
            self._step_jobs(time.monotonic())
            self._committer.wait()
            if self._jobs.holder is not None:
                time.sleep(HOLD_POLL_SECONDS)
