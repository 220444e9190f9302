"""Chunks of items: the loops that run for each record of a scan. They are compiled."""

from collections.abc import Iterator
from time import perf_counter
from typing import Any, Final

from etcdkit.storage.backend.prefetch import LARGE_VALUE_BYTES, Prefetcher

# A chunk ends early if its values have this size. It then stays in the processor's cache until it is used.
CHUNK_BYTES: Final = 256 * 1024
# A scan checks after a few pages whether they came from the disk.
CHECK_BYTES: Final = 16 * 1024
# Of a record in its page, besides the value.
_OVERHEAD_BYTES: Final = 28


def take_chunk(items: Iterator[Any], size: int, prefetcher: Prefetcher | None = None) -> list[tuple[bytes, bytes]]:
    """Return up to `size` of the next (key, value), fewer if they are large or come from the disk; none at the end."""
    chunk: list[Any] = []  # with the exact type, mypyc would take each pair apart and build it again
    chunk_bytes = unchecked_bytes = 0
    began = perf_counter()
    for item in items:
        chunk.append(item)
        value: bytes = item[1]
        chunk_bytes += len(value)
        unchecked_bytes += len(value) + _OVERHEAD_BYTES
        if unchecked_bytes >= CHECK_BYTES and prefetcher is not None:
            if prefetcher.has_waited(began):
                break
            unchecked_bytes, began = 0, perf_counter()
        if len(chunk) == size or chunk_bytes >= CHUNK_BYTES:
            break
    return chunk


def note_large_records(items: list[Any], prefetcher: Prefetcher) -> None:
    """Update `Prefetcher.large_records` with (key, value) of the bucket `key`. The value None is a deletion."""
    if not prefetcher.is_enabled:
        return
    large = prefetcher.large_records
    for item in items:
        value: bytes | None = item[1]
        if value is None:
            if item[0] in large:
                del large[item[0]]
        elif len(value) >= LARGE_VALUE_BYTES:
            large.setdefault(item[0], None)


def collect_items(
    chunks: Iterator[list[Any]], limit: int, enough_bytes: int, prefetcher: Prefetcher | None = None
) -> list[tuple[bytes, bytes]]:
    """Return the items of the chunks, until there are `limit`, or their values have `enough_bytes`. 0 is no limit.

    With a `prefetcher`, also end after a chunk that came from the disk.
    """
    disk_reads = 0 if prefetcher is None else prefetcher.disk_reads
    items: list[Any] = []
    size = 0
    for chunk in chunks:
        for item in chunk:
            items.append(item)
            value: bytes = item[1]
            size += len(value)
            if len(items) == limit or 0 < enough_bytes <= size:
                return items
        if items and prefetcher is not None and prefetcher.disk_reads != disk_reads:
            break
    return items


def join_chunk(chunk: list[tuple[bytes, bytes]]) -> bytes:
    """Return key, value, key, value ... in one piece, for a hash."""
    parts: list[bytes] = []
    for key, value in chunk:
        parts.append(key)
        parts.append(value)
    return b"".join(parts)
