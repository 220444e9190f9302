"""A read transaction of LMDB that takes buckets and real keys.

It sees the latest commit at the time of its creation, and pins the pages of that commit until it is closed. It
returns only verified results, and raises StoreDamaged otherwise (see verifier.py).
"""

from bisect import bisect_left
from collections.abc import Generator, Iterable, Iterator
from typing import Any, Final

import lmdb

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.buffer import Table, items_between
from etcdkit.storage.backend.checksums.blocks import DATABASE
from etcdkit.storage.backend.checksums.verifier import RangeVerifier, Verifier
from etcdkit.storage.backend.chunks import note_large_records, take_chunk
from etcdkit.storage.backend.damage import LMDB_DAMAGE
from etcdkit.storage.backend.long_keys import real_item, stored_key
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket

# Items read from LMDB at a time: enough to share the cost of a call, few enough that unneeded ones do not matter.
CHUNK_ITEMS: Final = 1000

type Item = tuple[bytes, bytes]


class BackendReader:
    """Reads one store version at one commit."""

    __slots__ = ("version", "txn", "get_stored", "dbs", "verifier")

    def __init__(self, version: StoreVersion) -> None:
        self.version = version
        self.dbs = version.dbs
        try:
            self.txn: Any = version.env.begin()
            self.verifier = Verifier(version, self.txn)
        except LMDB_DAMAGE as error:
            raise version.damaged(str(error)) from error
        except lmdb.Error as error:
            raise StorageError(f"cannot read the store {version.path}: {error}") from error
        self.get_stored = self.txn.get

    def get(self, bucket: Bucket, key: bytes) -> bytes | None:
        """Return the committed value."""
        name = stored_key(key) if bucket in buckets.WITH_LONG_KEYS else key
        try:
            value: bytes | None = self.get_stored(name, None, self.dbs[bucket])
            self.verifier.verify(bucket, name, value)
        except LMDB_DAMAGE as error:
            raise self.version.damaged(str(error)) from error
        return value if value is None or name == key else real_item(name, value)[1]

    def iterate_chunks(
        self, bucket: Bucket, start: bytes, end: bytes | None, size: int = CHUNK_ITEMS
    ) -> Iterator[list[Item]]:
        """Yield the committed items of [start, end) in order, in non-empty lists of up to `size`."""
        if bucket in buckets.WITH_LONG_KEYS:
            items = [item for item in self._real_items(bucket) if start <= item[0] and (end is None or item[0] < end)]
            items.sort()
            if items:
                yield items
        else:
            yield from self.iterate_stored(bucket, start, end, size)

    def iterate_stored(self, bucket: Bucket, start: bytes, end: bytes | None, size: int) -> Iterator[list[Item]]:
        """Like `iterate_chunks`, but with keys and values as LMDB holds them."""
        try:
            yield from self._iterate_forward(bucket, start, end, size)
        except LMDB_DAMAGE as error:
            raise self.version.damaged(str(error)) from error

    def list_databases(self) -> list[tuple[bytes, Any, Iterator[list[Item]]]]:
        """Return the name, the handle and the stored items of each LMDB database: the buckets, and the checksums."""
        databases = [
            (buckets.NAMES[bucket], self.dbs[bucket], self.iterate_stored(bucket, b"", None, CHUNK_ITEMS))
            for bucket in buckets.ALL
        ]
        databases.append((DATABASE, self.version.checksums_db, self._iterate_checksums()))
        return databases

    def verify_steps(self, which: Iterable[Bucket] = buckets.ALL) -> Generator[bool]:
        """Read whole buckets, only to find damage. Yield True after each chunk."""
        for bucket in which:
            for _ in self.iterate_stored(bucket, b"", None, CHUNK_ITEMS):
                yield True

    def verify(self, which: Iterable[Bucket] = buckets.ALL) -> None:
        """Run `verify_steps` to its end."""
        for _ in self.verify_steps(which):
            continue

    def close(self) -> None:
        """End the read transaction."""
        self.txn.abort()

    def _iterate_checksums(self) -> Iterator[list[Item]]:
        try:
            with self.txn.cursor(self.version.checksums_db) as cursor:
                items = cursor.iternext()
                while chunk := take_chunk(items, CHUNK_ITEMS):
                    yield chunk
        except LMDB_DAMAGE as error:
            raise self.version.damaged(str(error)) from error

    def _real_items(self, bucket: Bucket) -> list[Item]:
        return [real_item(*item) for chunk in self.iterate_stored(bucket, b"", None, CHUNK_ITEMS) for item in chunk]

    def _iterate_forward(self, bucket: Bucket, start: bytes, end: bytes | None, size: int) -> Iterator[list[Item]]:
        self.version.prefetcher.skip_earlier_reads()
        verifier = RangeVerifier(self.verifier, bucket, start)
        if end is not None and verifier.proves_empty(end):
            return  # the next value may be large
        with self.txn.cursor(self.dbs[bucket]) as cursor:
            for chunk in self._read_chunks(cursor, bucket, start, size):
                count = len(chunk) if end is None else bisect_left(chunk, (end,))
                verifier.verify(chunk[: count + 1])  # the first record after the range proves where it ends
                if count < len(chunk):
                    if count:
                        yield chunk[:count]
                    return
                yield chunk
        verifier.verify_end()

    def _read_chunks(self, cursor: Any, bucket: Bucket, start: bytes, size: int) -> Iterator[list[Item]]:
        prefetcher, name = self.version.prefetcher, buckets.NAMES[bucket]
        items = cursor.iternext(True, True) if cursor.set_range(start) else iter(())
        prefetched = 0  # records from `start` on
        while True:
            prefetched = prefetched or prefetcher.prepare_scan(self.txn, name, start, size)
            chunk = take_chunk(items, min(size, prefetched or size), prefetcher)
            if not chunk:
                return
            prefetched = max(0, prefetched - len(chunk))
            if bucket == buckets.KEY:
                note_large_records(chunk, prefetcher)
            start = chunk[-1][0] + b"\0"
            prefetcher.pause_scan(name, start, prefetched)
            yield chunk


def iterate_merged(
    reader: BackendReader,
    overlay: Table,
    appended: list[Table],
    bucket: Bucket,
    start: bytes,
    end: bytes | None,
    size: int,
) -> Iterator[list[Item]]:
    """Yield the items of [start, end): the committed ones, merged with those that wait for a commit.

    The lists have about `size` items, and may be empty. `overlay` lies in that range, and wins. `appended` are the
    parts of `AppendedRecords`.
    """
    waiting = sorted(overlay.items(), reverse=True)  # The next items are at the end.
    for chunk in reader.iterate_chunks(bucket, start, end, size):
        start = chunk[-1][0] + b"\0"  # a reader that began late in a commit has found the appended records, too
        yield _merge_chunk(chunk, waiting) if waiting else chunk
    for part in appended if bucket == buckets.KEY else ():
        if start <= next(reversed(part)) and (end is None or next(iter(part)) < end):
            chunk = [(key, value) for key, value in items_between(part, start, end).items() if value is not None]
            yield _merge_chunk(chunk, waiting) if chunk and waiting else chunk
    while waiting:
        rest = waiting[-CHUNK_ITEMS:]
        del waiting[-CHUNK_ITEMS:]
        yield [(key, value) for key, value in reversed(rest) if value is not None]


def _merge_chunk(chunk: list[Item], waiting: list[tuple[bytes, bytes | None]]) -> list[Item]:
    """Move the items of `waiting` up to the chunk's last key into the chunk."""
    last = chunk[-1][0]
    if waiting[-1][0] > last:
        return chunk
    merged: Table = dict(chunk)
    while waiting and waiting[-1][0] <= last:
        key, value = waiting.pop()
        merged[key] = value
    return [(key, value) for key, value in sorted(merged.items()) if value is not None]
