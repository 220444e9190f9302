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
from typing import Final

from etcdkit.storage.bolt.pages import (
    BRANCH,
    BUCKET_HEADER,
    ELEMENT_BYTES,
    HEADER_BYTES,
    LEAF,
    PAGE_HEADER,
    BoltError,
    Meta,
)

type Item = tuple[bytes, bytes]

# Even a tree of 2^63 items with two children per page is not deeper.
DEPTH_MAX: Final = 64


class Trees:
    """The trees of an open file. A `place` names a page in errors."""

    def __init__(self, path: str, descriptor: int, meta: Meta) -> None:
        self._path = path
        self._descriptor = descriptor
        self._page_bytes = meta.page_bytes
        self._high_water = meta.high_water

    def iterate(self, root: int, bucket: bytes) -> Iterator[list[Item]]:
        """Yield the items of all `leaves` in order, one list per page that has any."""
        previous: bytes | None = None
        for place, page in self.leaves(root, bucket):
            if items := self.read_items(place, page):
                previous = self.check_order(place, items, previous)
                yield items

    def leaves(self, root: int, bucket: bytes, *, is_backward: bool = False) -> Iterator[tuple[str, bytes]]:
        """Yield (place, page) of all leaves below a root page, or the inline page of `bucket`."""
        if root == 0:
            if len(bucket) < BUCKET_HEADER.size + HEADER_BYTES:
                raise BoltError(f"{self._path}: an inline bucket of {len(bucket)} bytes is too short")
            yield "inline bucket", bucket[BUCKET_HEADER.size :]
            return
        seen = bytearray(self._high_water // 8 + 1)
        waiting = [(root, 0)]
        while waiting:
            number, depth = waiting.pop()
            page = self._visit(number, seen)
            _, flags, count, _ = PAGE_HEADER.unpack_from(page)
            if flags == LEAF:
                yield f"page {number}", page
            elif flags == BRANCH and depth < DEPTH_MAX:
                children = self.read_children(number, page, count)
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
            _, flags, count, _ = PAGE_HEADER.unpack_from(page)
            if flags == BRANCH:
                waiting += self.read_children(number, page, count)
        return int.from_bytes(seen, "little").bit_count()

    def read_page(self, number: int) -> bytes:
        """Return a page with its overflow pages."""
        page_bytes = self._page_bytes
        if not 2 <= number < self._high_water:
            raise BoltError(f"{self._path}: page {number} is outside of the file of {self._high_water} pages")
        page = read_at(self._path, self._descriptor, number * page_bytes, page_bytes)
        if len(page) < page_bytes:
            raise BoltError(f"{self._path}: page {number} is cut off")
        number_inside, _, _, overflow = PAGE_HEADER.unpack_from(page)
        if number_inside != number:
            raise BoltError(f"{self._path}: page {number} says that it is page {number_inside}")
        if overflow:
            if number + overflow >= self._high_water:
                raise BoltError(f"{self._path}: page {number} runs over the end of the file by its overflow {overflow}")
            page += read_at(self._path, self._descriptor, (number + 1) * page_bytes, overflow * page_bytes)
        return page

    def _visit(self, first: int, seen: bytearray) -> bytes:
        """Return a page, and mark it as part of the tree. A page that is used twice could cause an endless loop."""
        page = self.read_page(first)
        for number in range(first, first + len(page) // self._page_bytes):
            bit = 1 << (number & 7)
            if seen[number >> 3] & bit:
                raise BoltError(f"{self._path}: page {number} is used twice")
            seen[number >> 3] |= bit
        return page

    def read_children(self, number: int, page: bytes, count: int) -> list[int]:
        """Return the pages that a branch page leads to."""
        (table_bytes,) = unpack_from("<I", page, HEADER_BYTES)  # the position of the first key
        if count == 0 or table_bytes != count * ELEMENT_BYTES or HEADER_BYTES + table_bytes > len(page):
            raise BoltError(f"{self._path}: branch page {number} cannot have {count} elements")
        return list(unpack_from("<" + "8xQ" * count, page, HEADER_BYTES))

    def read_items(self, place: str, page: bytes, *, has_buckets: bool = False) -> list[Item]:
        """Return the items of a leaf page. Only if it `has_buckets`, their elements may have flags."""
        header: tuple[int, int, int, int] = PAGE_HEADER.unpack_from(page)
        _, flags, count, _ = header
        size = len(page)
        end = HEADER_BYTES + count * ELEMENT_BYTES
        if flags != LEAF or end > size:
            raise BoltError(f"{self._path}: {place}: not a leaf of {count} elements (flags {flags:#x}, {size} bytes)")
        if not count and any(page[HEADER_BYTES : HEADER_BYTES + ELEMENT_BYTES]):
            raise BoltError(f"{self._path}: {place}: a leaf without elements has a table of them")
        # Of each element: flags, position, key size, value size.
        numbers: tuple[int, ...] = unpack_from(f"<{4 * count}I", page, HEADER_BYTES)
        items: list[Item] = []
        for index in range(count):
            at = 4 * index
            start = HEADER_BYTES + index * ELEMENT_BYTES + numbers[at + 1]
            if start != end:
                raise BoltError(f"{self._path}: {place}: element {index} begins at {start} instead of {end}")
            middle = start + numbers[at + 2]
            end = middle + numbers[at + 3]
            if end > size:
                raise BoltError(f"{self._path}: {place}: element {index} ends at {end} of {size} bytes")
            if numbers[at] and not has_buckets:
                raise BoltError(f"{self._path}: {place}: element {index} has flags {numbers[at]:#x}")
            items.append((page[start:middle], page[middle:end]))
        return items

    def check_order(self, place: str, items: list[Item], previous: bytes | None) -> bytes:
        """Return the last key. Raise BoltError if keys do not ascend."""
        for key, _ in items:
            if previous is not None and key <= previous:
                raise BoltError(f"{self._path}: {place}: key {key[:64]!r} follows {previous[:64]!r}")
            previous = key
        assert previous is not None
        return previous


def read_element_flags(page: bytes, index: int) -> int:
    """Return the flags of an element of a leaf page."""
    return int(unpack_from("<I", page, HEADER_BYTES + index * ELEMENT_BYTES)[0])


def read_at(path: str, descriptor: int, offset: int, size: int) -> bytes:
    try:
        return os.pread(descriptor, size, offset)
    except (OSError, OverflowError) as error:
        raise BoltError(f"cannot read {path} at {offset}: {error}") from error
