"""The store of a simulated member: a database that survives crashes up to its last commit, and the backend over it.

    put, delete     change Database.tables; a journal keeps the old values
    freeze          marks a position in the journal, at an entry boundary; the commit is in progress
    commit          deletes the journal up to the mark: these changes are durable
    crash           undoes the rest of the journal: all since the last commit is lost, the consistent index too

It replaces the real `Backend`, which a run of a few seconds would open hundreds of times. Unlike LMDB it never
fails, has no free pages, commits after a virtual delay instead of on a thread, and leaves no torn pages for LMDB to
heal: a crash during a commit leaves the old state or the new one, as LMDB promises. A property test in tests/unit/sim
compares the two, crashes included.
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Any, Final, Protocol

from sortedcontainers import SortedDict

from etcdkit.base.invariant import InvariantError
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket

type Item = tuple[bytes, bytes]
type Tables = list[Any]  # a SortedDict of bytes to bytes for each bucket

# Each revision of a key counts as one page, and nothing else takes room.
RECORD_BYTES: Final = 4096

_ABSENT = sentinel("_ABSENT")


class Database:
    """The current tables, and a journal to return to the last commit."""

    def __init__(self, tables: Tables | None = None) -> None:
        self.tables: Tables = tables or [SortedDict() for _ in buckets.ALL]
        self._journal: list[tuple[Bucket, bytes, Any]] = []  # (bucket, key, old value), oldest first

    def set(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        table = self.tables[bucket]
        self._journal.append((bucket, key, table.get(key, _ABSENT)))
        table[key] = value

    def remove(self, bucket: Bucket, key: bytes) -> None:
        self._journal.append((bucket, key, self.tables[bucket].pop(key, _ABSENT)))

    @property
    def mark(self) -> int:
        return len(self._journal)

    def commit(self, mark: int) -> None:
        """Make everything before `mark` durable; later marks decrease by `mark`."""
        del self._journal[:mark]

    def roll_back(self) -> None:
        """Undo everything that is not durable."""
        for bucket, key, value in reversed(self._journal):
            if value is _ABSENT:
                self.tables[bucket].pop(key, None)
            else:
                self.tables[bucket][key] = value
        self._journal.clear()

    def copy_tables(self) -> Tables:
        """Return a copy of the current tables, for another member."""
        return [table.copy() for table in self.tables]


class VirtualJob(Protocol):
    """See sim.backend_jobs."""

    def step(self) -> bool: ...


class VirtualView:
    """The part of `storage.backend.view.BackendView` that the server uses."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables

    def iterate(
        self, bucket: Bucket, start: bytes = b"", end: bytes | None = None, size: int = 1000
    ) -> Iterator[list[Item]]:
        table = self._tables[bucket]
        keys = table.irange(start, end, inclusive=(True, False))
        while chunk := [(key, table[key]) for key in islice(keys, size)]:
            yield chunk

    def close(self) -> None:
        """Nothing is pinned."""


class VirtualBackend:
    """Implements `bucket_store.ServerBackend`, except for the background jobs: see sim.backend_jobs."""

    def __init__(
        self,
        database: Database,
        *,
        interval_seconds: float,
        commit_seconds: float,
        congested_steps: int = 1 << 30,
        on_replaced: Callable[[Database], None] = lambda database: None,
    ) -> None:
        """`on_replaced` gets the new database after a received snapshot replaced the content."""
        self._interval_seconds = interval_seconds
        self._commit_seconds = commit_seconds
        self._congested_steps = congested_steps  # congested from this number of uncommitted writes on
        self._on_replaced = on_replaced
        self._jobs: list[VirtualJob] = []
        self._hangs_until = 0.0
        self.congested_until = 0.0  # no entry is applied before this time
        self.now = 0.0  # time of the last poll
        self._error: BaseException | None = None
        self.is_wal_unsynced = False  # set by the raft loop; `poll` runs only when the WAL is synced
        self.adopt(database)

    def adopt(self, database: Database) -> None:
        """Use another database from now on: at the start, or after a snapshot was received."""
        self.database = database
        self._index = meta.decode_u64(self.get(buckets.META, meta.CONSISTENT_INDEX))
        self._term = meta.decode_u64(self.get(buckets.META, meta.TERM))
        self._committed_index = self._index
        self._boundary = database.mark  # Invariant: the last mark at which no entry was half applied.
        self._dirty_since: float | None = None
        self._is_commit_asked = False
        self._freeze: tuple[int, int, float] | None = None  # mark, consistent index, time when both are durable

    # -- writing

    def put(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        self.database.set(bucket, key, value)

    def append_records(self, parts: list[dict[bytes, bytes | None]], value_bytes: int) -> None:
        for part in parts:
            for key, value in part.items():
                assert value is not None
                self.put(buckets.KEY, key, value)

    def delete(self, bucket: Bucket, key: bytes) -> None:
        self.database.remove(bucket, key)

    def end_entry(self, index: int, term: int) -> None:
        if index < self._index:
            raise InvariantError(f"consistent index would go back from {self._index} to {index}")
        self._index = index
        self._term = term
        # Through the journal, as all writes: a crash undoes an entry's effects and its index together.
        self.database.set(buckets.META, meta.CONSISTENT_INDEX, meta.encode_u64(index))
        self.database.set(buckets.META, meta.TERM, meta.encode_u64(term))
        self._boundary = self.database.mark

    def end_batch(self) -> None:
        self._boundary = self.database.mark

    # -- reading

    def get(self, bucket: Bucket, key: bytes) -> bytes | None:
        value: bytes | None = self.database.tables[bucket].get(key)
        return value

    def get_records(self, records: Sequence[bytes]) -> list[bytes | None]:
        return [self.get(buckets.KEY, record) for record in records]

    def scan(
        self,
        bucket: Bucket,
        start: bytes,
        end: bytes | None,
        limit: int = 0,
        enough_bytes: int = 0,
        until_disk_read: bool = False,
    ) -> list[Item]:
        table = self.database.tables[bucket]
        found: list[Item] = []
        size = 0
        for key in table.irange(start, end, inclusive=(True, False)):
            found.append((key, table[key]))
            size += len(table[key])
            if len(found) == limit or 0 < enough_bytes <= size:
                break
        return found

    def open_view(self) -> VirtualView:
        return VirtualView(self.database.copy_tables())

    @property
    def disk_reads(self) -> int:
        return 0

    @property
    def consistent_index(self) -> int:
        return self._index

    @property
    def term(self) -> int:
        return self._term

    @property
    def committed_index(self) -> int:
        return self._committed_index

    def size_bytes(self) -> int:
        return RECORD_BYTES * len(self.database.tables[buckets.KEY])

    def free_page_bytes(self) -> int:
        return 0

    def overhead_bytes(self) -> int:
        return 0

    @property
    def is_map_waiting(self) -> bool:
        return False

    def size_in_use_bytes(self) -> int:
        return self.size_bytes()

    def take_commit_durations(self) -> list[float]:
        return []

    @property
    def is_at_boundary(self) -> bool:
        """Whether no entry is half applied."""
        return self._boundary == self.database.mark

    # -- committing

    def poll(self, now: float) -> None:
        """Finish the commit that is due, or begin one."""
        if self._error is not None:
            raise self._error
        self.now = now
        if self._jobs:
            self._jobs = [job for job in self._jobs if not job.step()]
        if self._freeze is not None:
            if now >= max(self._freeze[2], self._hangs_until):
                self.finish_commit()
        elif self.is_at_boundary and self._is_due(now):
            self._freeze = (self.database.mark, self._index, now + self._commit_seconds)
            self._dirty_since = None
            self._is_commit_asked = False

    def _is_due(self, now: float) -> bool:
        if not self.database.mark:
            return False
        if self._dirty_since is None:
            self._dirty_since = now
        return self._is_commit_asked or now - self._dirty_since >= self._interval_seconds

    def is_committing(self) -> bool:
        return self._freeze is not None

    def finish_commit(self) -> None:
        """Make the commit in flight durable."""
        assert self._freeze is not None
        mark, self._committed_index, _ = self._freeze
        self._freeze = None
        self.database.commit(mark)
        self._boundary -= mark

    def commit_soon(self) -> None:
        self._is_commit_asked = True

    def flush(self) -> None:
        """Make everything durable, for a clean stop."""
        self.database.commit(self.database.mark)
        self._committed_index = self._index
        self._boundary = 0
        self._freeze = None

    def close(self) -> None:
        if self._error is None:
            self.flush()

    def add_job(self, job: VirtualJob) -> None:
        self._jobs.append(job)

    def replace(self, database: Database) -> None:
        """Use another database, durably: the last step of installing a snapshot."""
        self.adopt(database)
        self._on_replaced(database)

    def hang_until(self, time: float) -> None:
        """The disk finishes no commit before `time`."""
        self._hangs_until = time

    def is_disk_busy(self) -> bool:
        return self.is_congested()

    def is_congested(self) -> bool:
        is_full = self.is_committing() and self.database.mark >= self._congested_steps
        return is_full or self.now < self.congested_until

    def has_work(self) -> bool:
        return False

    def fail(self, error: BaseException) -> None:
        self._error = error
