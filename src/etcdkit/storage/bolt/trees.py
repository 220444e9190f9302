"""Reads and checks the trees of a bbolt file: what runs for each page and each item. It is compiled.

Rules
  * Nothing in the file is trusted: page ids, counts, offsets and sizes are checked against the page and the file, each
    page may be visited once, keys must ascend. Damage raises BoltError; it never causes a crash or an endless loop.
  * bbolt writes the data of a page right after its table, without holes. So a changed count or size is noticed.
  * The file is read with pread, not mapped: a truncated file or a bad sector is then an error and not a SIGBUS.
"""

import os
from collections.abc import Iterator
from struct import unpack_from
from typing import TYPE_CHECKING, Final

from etcdkit.storage.bolt.pages import (
    BRANCH,
    BUCKET_HEADER,
    ELEMENT_BYTES,
    HEADER_BYTES,
    LEAF,
    BoltError,
    Meta,
)

if TYPE_CHECKING:  # only mypyc needs it
    from mypy_extensions import i64

type Item = tuple[bytes, bytes]

# Even a tree of 2^63 items with two children per page is not deeper.
DEPTH_MAX: Final = 64
# Pages are read and passed on in pieces of this size, because a call for each would cost as much as its items. So much
# stays in the processor's cache.
CHUNK_BYTES: Final = 64 * 1024
# Stands for the number of a page that is part of its bucket's value.
INLINE: Final = 0
# Where the fields of a page's header begin, after its own number.
_FLAGS_AT: Final = 8
_COUNT_AT: Final = 10
_OVERFLOW_AT: Final = 12


class Trees:
    """The trees of an open file."""

    def __init__(self, path: str, descriptor: int, meta: Meta) -> None:
        self._path = path
        self._descriptor = descriptor
        self._page_bytes = meta.page_bytes
        self._high_water = meta.high_water
        self._piece = b""  # what was read last
        self._piece_offset = 0

    def iterate(self, root: int, bucket: bytes) -> Iterator[list[Item]]:
        """Yield the items of all `leaves` in order, in lists that are not empty."""
        previous: bytes | None = None
        chunk: list[Item] = []
        chunk_bytes = 0
        for number, page in self.leaves(root, bucket):
            if items := self.read_items(number, page):
                previous = self.check_order(number, items, previous)
                chunk.extend(items)
                chunk_bytes += len(page)
            if chunk_bytes >= CHUNK_BYTES:
                yield chunk
                chunk, chunk_bytes = [], 0
        if chunk:
            yield chunk

    def leaves(self, root: int, bucket: bytes, *, is_backward: bool = False) -> Iterator[tuple[int, bytes]]:
        """Yield (number, page) of all leaves below a root page, or the inline page of `bucket`."""
        if root == 0:
            if len(bucket) < BUCKET_HEADER.size + HEADER_BYTES:
                raise BoltError(f"{self._path}: an inline bucket of {len(bucket)} bytes is too short")
            yield INLINE, bucket[BUCKET_HEADER.size :]
            return
        seen = bytearray(self._high_water // 8 + 1)
        waiting = [(root, 0)]
        while waiting:
            number, depth = waiting.pop()
            page = self._visit(number, seen)
            flags = _read_u16(page, _FLAGS_AT)
            if flags == LEAF:
                yield number, page
            elif flags == BRANCH and depth < DEPTH_MAX:
                children = self.read_children(number, page)
                waiting += [(child, depth + 1) for child in (children if is_backward else children[::-1])]
            else:
                raise BoltError(f"{self._path}: page {number} at depth {depth} has flags {flags:#x}")

    def count_pages(self, root: int) -> int:
        """Count the pages of a tree; an inline bucket has none."""
        if root == 0:
            return 0
        seen = bytearray(self._high_water // 8 + 1)
        waiting = [root]
        while waiting:
            number = waiting.pop()
            page = self._visit(number, seen)
            if _read_u16(page, _FLAGS_AT) == BRANCH:
                waiting += self.read_children(number, page)
        return int.from_bytes(seen, "little").bit_count()

    def read_page(self, number: int) -> bytes:
        """Return a page with its overflow pages."""
        page_bytes = self._page_bytes
        if not 2 <= number < self._high_water:
            raise BoltError(f"{self._path}: page {number} is outside of the file of {self._high_water} pages")
        page = self._read(number * page_bytes, page_bytes)
        if len(page) < page_bytes:
            raise BoltError(f"{self._path}: page {number} is cut off")
        number_inside, overflow = _read_u32(page, 4) << 32 | _read_u32(page, 0), _read_u32(page, _OVERFLOW_AT)
        if number_inside != number:
            raise BoltError(f"{self._path}: page {number} says that it is page {number_inside}")
        if overflow:
            if number + overflow >= self._high_water:
                raise BoltError(f"{self._path}: page {number} runs over the end of the file by its overflow {overflow}")
            page = self._read(number * page_bytes, (1 + overflow) * page_bytes)
        return page

    def _read(self, offset: int, size: int) -> bytes:
        """While pages follow each other in the file, each read takes twice as much as the last one."""
        start = offset - self._piece_offset
        if start < 0 or start + size > len(self._piece):
            ahead_bytes = min(2 * len(self._piece), CHUNK_BYTES) if 0 <= start <= len(self._piece) else 0
            self._piece = read_at(self._path, self._descriptor, offset, max(size, ahead_bytes))
            self._piece_offset, start = offset, 0
        return self._piece[start : start + size]

    def _visit(self, first: int, seen: bytearray) -> bytes:
        """Return a page, and mark it as part of the tree. A page that is used twice could cause an endless loop."""
        page = self.read_page(first)
        for number in range(first, first + len(page) // self._page_bytes):
            bit = 1 << (number & 7)
            if seen[number >> 3] & bit:
                raise BoltError(f"{self._path}: page {number} is used twice")
            seen[number >> 3] |= bit
        return page

    def read_children(self, number: int, page: bytes) -> list[int]:
        """Return the pages that a branch page leads to."""
        count = _read_u16(page, _COUNT_AT)
        table_bytes = _read_u32(page, HEADER_BYTES)  # the position of the first key
        if count == 0 or table_bytes != count * ELEMENT_BYTES or HEADER_BYTES + table_bytes > len(page):
            raise BoltError(f"{self._path}: branch page {number} cannot have {count} elements")
        return list(unpack_from("<" + "8xQ" * count, page, HEADER_BYTES))

    def read_items(self, number: int, page: bytes, *, has_buckets: bool = False) -> list[Item]:
        """Return the items of a leaf page. Only if it `has_buckets`, their elements may have flags."""
        flags, count = _read_u16(page, _FLAGS_AT), _read_u16(page, _COUNT_AT)
        size = len(page)
        end = HEADER_BYTES + count * ELEMENT_BYTES
        if flags != LEAF or end > size:
            raise self.error_at(number, f"not a leaf of {count} elements (flags {flags:#x}, {size} bytes)")
        if not count and any(page[HEADER_BYTES : HEADER_BYTES + ELEMENT_BYTES]):
            raise self.error_at(number, "a leaf without elements has a table of them")
        items: list[Item] = []
        for index in range(count):
            at = HEADER_BYTES + index * ELEMENT_BYTES  # of its flags, position, key size and value size
            start = at + _read_u32(page, at + 4)
            if start != end:
                raise self.error_at(number, f"element {index} begins at {start} instead of {end}")
            middle = start + _read_u32(page, at + 8)
            end = middle + _read_u32(page, at + 12)
            if end > size:
                raise self.error_at(number, f"element {index} ends at {end} of {size} bytes")
            if _read_u32(page, at) and not has_buckets:
                raise self.error_at(number, f"element {index} has flags {_read_u32(page, at):#x}")
            items.append((page[start:middle], page[middle:end]))
        return items

    def check_order(self, number: int, items: list[Item], previous: bytes | None) -> bytes:
        """Return the last key. Raise BoltError if keys do not ascend."""
        for key, _ in items:
            if previous is not None and key <= previous:
                raise self.error_at(number, f"key {key[:64]!r} follows {previous[:64]!r}")
            previous = key
        assert previous is not None
        return previous

    def error_at(self, number: int, what: str) -> BoltError:
        return BoltError(f"{self._path}: {'inline bucket' if number == INLINE else f'page {number}'}: {what}")


def read_element_flags(page: bytes, index: int) -> int:
    """Return the flags of an element of a leaf page."""
    return _read_u32(page, HEADER_BYTES + index * ELEMENT_BYTES)


def _read_u16(page: bytes, at: int) -> int:
    return page[at] | page[at + 1] << 8


def _read_u32(page: bytes, at: i64) -> int:
    """Compiled, this works on machine words. `struct` would make an object of each number."""
    first: i64 = page[at]
    second: i64 = page[at + 1]
    third: i64 = page[at + 2]
    fourth: i64 = page[at + 3]
    return first | second << 8 | third << 16 | fourth << 24


def read_at(path: str, descriptor: int, offset: int, size: int) -> bytes:
    try:
        return os.pread(descriptor, size, offset)
    except (OSError, OverflowError) as error:
        raise BoltError(f"cannot read {path} at {offset}: {error}") from error
