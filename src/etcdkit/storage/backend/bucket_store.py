"""The interfaces of the backend: `BucketStore` for the state machine, `ServerBackend` for the rest of a server.

The backend and the simulator both implement them, and mypy checks that. They are protocols because code compiled by
mypyc would accept only one of the two if its parameter had a class as its type.
"""

import socket
from collections.abc import Callable, Generator, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from etcdkit.storage.backend.reader import BackendReader, Item
from etcdkit.storage.backend.store_version import StoreFolder
from etcdkit.storage.schema.buckets import Bucket

if TYPE_CHECKING:  # offline commands run no jobs
    from etcdkit.storage.backend.hashing import HashJob
    from etcdkit.storage.backend.jobs.defragment_job import DefragmentJob


class View(Protocol):
    """The methods are those of `BackendView`; see there."""

    def iterate(
        self, bucket: Bucket, start: bytes = b"", end: bytes | None = None, size: int = 1000
    ) -> Iterator[list[Item]]: ...

    def close(self) -> None: ...


class BucketStore(Protocol):
    """The methods are those of `Backend`; see there."""

    def put(self, bucket: Bucket, key: bytes, value: bytes, /) -> None: ...

    def append_records(self, parts: list[dict[bytes, bytes | None]], value_bytes: int, /) -> None: ...

    def delete(self, bucket: Bucket, key: bytes, /) -> None: ...

    def end_entry(self, index: int, term: int, /) -> None: ...

    def end_batch(self) -> None: ...

    def get(self, bucket: Bucket, key: bytes, /) -> bytes | None: ...

    def get_records(self, records: Sequence[bytes], /) -> list[bytes | None]:
        """Return the values of the first of `records`: at least one, and as many as one turn may read."""

    def scan(
        self,
        bucket: Bucket,
        start: bytes,
        end: bytes | None,
        limit: int = 0,
        enough_bytes: int = 0,
        until_disk_read: bool = False,
    ) -> list[Item]: ...

    def open_view(self) -> View: ...

    @property
    def disk_reads(self) -> int: ...

    @property
    def consistent_index(self) -> int: ...

    @property
    def term(self) -> int: ...


class Export(Protocol):
    """The methods are those of `ExportJob`; see there."""

    is_native: bool

    @property
    def size(self) -> int: ...

    @property
    def stream(self) -> socket.socket: ...

    def poll(self) -> bool: ...

    def poll_end(self) -> bool: ...

    def close(self) -> None: ...


class Install(Protocol):
    """The methods are those of `InstallJob`; see there."""

    def is_built(self) -> bool: ...

    def switch(self) -> None: ...

    def poll(self) -> bool: ...

    def cancel(self) -> None: ...


class ServerBackend(BucketStore, Protocol):
    """Commits, sizes and background jobs. The methods are those of `Backend`; see there."""

    is_wal_unsynced: bool

    @property
    def committed_index(self) -> int: ...

    @property
    def is_map_waiting(self) -> bool: ...

    def poll(self, now: float, /) -> None: ...

    def has_work(self) -> bool: ...

    def commit_soon(self) -> None: ...

    def is_committing(self) -> bool: ...

    def is_congested(self) -> bool: ...

    def is_disk_busy(self) -> bool: ...

    def take_commit_durations(self) -> list[float]: ...

    def fail(self, error: BaseException, /) -> None: ...

    def close(self) -> None: ...

    def size_bytes(self) -> int: ...

    def size_in_use_bytes(self) -> int: ...

    def free_page_bytes(self) -> int: ...

    def overhead_bytes(self) -> int: ...

    def admit_deletions(self, keys: list[bytes], quota_bytes: int, /, *, may_grow: bool) -> int: ...

    def are_deletions_committed(self) -> bool: ...

    def end_deletions(self) -> Generator[None]: ...

    def start_export(self, on_decided: Callable[[], None] | None = None, is_native: bool = False) -> Export: ...

    def start_install(
        self,
        path: Path,
        build: Callable[[StoreFolder, Path], Path],
        read: Callable[[BackendReader], Any],
        on_replaced: Callable[[Any], None],
    ) -> Install: ...

    def check_spare_room(self) -> None: ...

    def needs_space_of_replaced_store(self) -> bool: ...

    def start_defragment(self) -> DefragmentJob: ...

    def start_hash(self) -> HashJob: ...

    def start_scrub(self) -> Generator[int]: ...
