"""The interface of the store that the state machine uses: buckets to read and write, and a boundary after each entry.

The backend and the simulator both implement it. It is a Protocol because code compiled by mypyc would accept only one
of them if its parameter had a class as its type.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol

from etcdkit.storage.backend.reader import Item
from etcdkit.storage.schema.buckets import Bucket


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

    def get_many(self, bucket: Bucket, keys: Iterable[bytes], /) -> list[bytes | None]: ...

    def scan(self, bucket: Bucket, start: bytes, end: bytes | None, limit: int = 0) -> list[Item]: ...

    def open_view(self) -> View: ...

    @property
    def consistent_index(self) -> int: ...

    @property
    def term(self) -> int: ...
