"""Chunks of items: the loops that run for each record of a scan. They are compiled."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

# A chunk ends early if its values have this size. It then stays in the processor's cache until it is used.
CHUNK_BYTES: Final = 256 * 1024


def take_chunk(items: Iterator[Any], size: int) -> list[tuple[bytes, bytes]]:
    """Return up to `size` of the next (key, value), fewer if their values are large; none at the end."""
    chunk: list[Any] = []  # with the exact type, mypyc would take each pair apart and build it again
    chunk_bytes = 0
    for item in items:
        chunk.append(item)
        value: bytes = item[1]
        chunk_bytes += len(value)
        if len(chunk) == size or chunk_bytes >= CHUNK_BYTES:
            break
    return chunk


def collect_items(chunks: Iterator[list[Any]], limit: int, enough_bytes: int) -> list[tuple[bytes, bytes]]:
    """Return the items of the chunks, until there are `limit`, or their values have `enough_bytes`. 0 is no limit."""
    items: list[Any] = []
    size = 0
    for chunk in chunks:
        for item in chunk:
            items.append(item)
            value: bytes = item[1]
            size += len(value)
            if len(items) == limit or 0 < enough_bytes <= size:
                return items
    return items


def join_chunk(chunk: list[tuple[bytes, bytes]]) -> bytes:
    """Return key, value, key, value ... in one piece, for a hash."""
    parts: list[bytes] = []
    for key, value in chunk:
        parts.append(key)
        parts.append(value)
    return b"".join(parts)
