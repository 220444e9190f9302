"""Writes a bbolt file in one pass, from sorted items: trees are built from the leaves up.

    pages 0, 1   metas, written last: a half-written file has none
    pages 2 ...  leaves and branches in the order in which they become complete

A stream needs its metas first. So a first pass without a file only counts pages, and a second one gets its metas.

Rules
  * Items come sorted and without duplicates, buckets sorted by name. The writer checks it, because bbolt would not
    notice.
  * A page is filled completely, as by `bbolt compact`. An item larger than a page has overflow pages.
  * A bucket that fits into a quarter of a page is stored inline, as bbolt does and `bbolt check` expects.
  * Memory is bounded: each level of a tree keeps at most two pages of entries, so that the last branch page does not
    get only one child.
  * There is no freelist: etcd opens with NoFreelistSync, and this file has no free pages.
"""

from collections.abc import Iterable
from struct import pack
from typing import BinaryIO, Final

from etcdkit.storage.bolt.pages import (
    BRANCH,
    BUCKET_ELEMENT,
    BUCKET_HEADER,
    ELEMENT_BYTES,
    HEADER_BYTES,
    LEAF,
    PAGE_BYTES_DEFAULT,
    PAGE_HEADER,
    BoltError,
    Meta,
)

type Item = tuple[bytes, bytes]

# Pages are joined and written in pieces of at least this size. So much stays in the processor's cache.
WRITE_BYTES: Final = 256 * 1024


class BoltWriter:
    """Writes one file. Use: add_bucket for each bucket in order, then finish."""

    def __init__(self, file: BinaryIO | None, *, page_bytes: int = PAGE_BYTES_DEFAULT, metas: bytes = b"") -> None:
        """Without `file`, nothing is written. With the `metas` of an equal earlier pass, `file` need not seek."""
        self.metas = metas  # set by `finish`
        self.is_counting = file is None
        self._file = file
        self.page_bytes = page_bytes
        self._next_page = 2
        self._buckets: list[Item] = []
        self._zeros = bytes(page_bytes)
        self._unwritten = [metas or bytes(2 * page_bytes)]
        self._unwritten_bytes = 2 * page_bytes

    def add_bucket(self, name: bytes, chunks: Iterable[list[Item]]) -> None:
        """Write a bucket from lists of items, all in order."""
        if self._buckets and name <= self._buckets[-1][0]:
            raise BoltError(f"bucket {name!r} was added after {self._buckets[-1][0]!r}")
        tree = _Tree(self, 0)
        for chunk in chunks:
            tree.add(chunk)
        self._buckets.append((name, tree.finish_bucket()))

    def finish(self) -> int:
        """Write the root and the metas; return the size of the file."""
        tree = _Tree(self, BUCKET_ELEMENT)
        tree.add(self._buckets)
        root = tree.finish_root()
        metas = b""
        for transaction in (0, 1):
            meta = Meta(page_bytes=self.page_bytes, root_page=root, high_water=self._next_page, transaction=transaction)
            metas += meta.encode()
        if self.metas and self.metas != metas:
            raise BoltError("the second pass got other items than the first")
        if self._file is not None:
            self._write(self._file)
            if not self.metas:
                self._file.seek(0)
                self._file.write(metas)
            self._file.flush()
        self.metas = metas
        return self._next_page * self.page_bytes

    def write_page(self, flags: int, count: int, size: int, parts: list[bytes]) -> int:
        """Write one page with its overflow pages; return its number. `size` is that of its header and `parts`."""
        pages = -(-size // self.page_bytes)
        number = self._next_page
        self._next_page += pages
        if self._file is not None:
            self._unwritten.append(PAGE_HEADER.pack(number, flags, count, pages - 1))
            self._unwritten.extend(parts)
            self._unwritten.append(self._zeros[: pages * self.page_bytes - size])
            self._unwritten_bytes += pages * self.page_bytes
            if self._unwritten_bytes >= WRITE_BYTES:
                self._write(self._file)
        return number

    def _write(self, file: BinaryIO) -> None:
        file.write(b"".join(self._unwritten))
        self._unwritten, self._unwritten_bytes = [], 0


class _Tree:
    """The leaves of one bucket, and the branches above them."""

    def __init__(self, writer: BoltWriter, element_flags: int) -> None:
        self._writer = writer
        self._element_flags = element_flags
        self._parts: list[bytes] = []  # Key, value, key, value ... of the leaf that is being filled.
        self._bytes = HEADER_BYTES  # Size of that leaf.
        self._last_key: bytes | None = None
        self._branches: list[_Level] = []

    def add(self, items: list[Item]) -> None:
        """Take the next items, in order."""
        limit = self._writer.page_bytes
        last_key = self._last_key
        for key, value in items:
            if last_key is not None and key <= last_key:
                raise BoltError(f"key {key[:64]!r} was added after {last_key[:64]!r}")
            last_key = key
            item_bytes = ELEMENT_BYTES + len(key) + len(value)
            if self._bytes + item_bytes > limit and self._parts:
                self._write_leaf()
            self._parts.append(key)
            self._parts.append(value)
            self._bytes += item_bytes
        self._last_key = last_key

    def finish_bucket(self) -> bytes:
        """Write the remaining items; return the bucket's value in the root."""
        if not self._branches and self._bytes <= self._writer.page_bytes // 4:
            header = PAGE_HEADER.pack(0, LEAF, len(self._parts) // 2, 0)
            return b"".join([BUCKET_HEADER.pack(0, 0), header, self._encode_table(), *self._parts])
        return BUCKET_HEADER.pack(self.finish_root(), 0)

    def finish_root(self) -> int:
        """Write the remaining items; return the root page."""
        if self._parts or not self._branches:
            self._write_leaf()
        level = 0
        while True:
            entries = self._branches[level].take_rest(self._add_above(level))
            if len(entries) == 1:
                return entries[0][1]
            level += 1

    def _add_above(self, level: int) -> _Level:
        if level + 1 == len(self._branches):
            self._branches.append(_Level(self._writer))
        return self._branches[level + 1]

    def _write_leaf(self) -> None:
        count, first_key = len(self._parts) // 2, self._parts[0] if self._parts else b""
        if not self._writer.is_counting:
            self._parts.insert(0, self._encode_table())
        number = self._writer.write_page(LEAF, count, self._bytes, self._parts)
        self._parts = []
        self._bytes = HEADER_BYTES
        if not self._branches:
            self._branches.append(_Level(self._writer))
        self._rise(0, first_key, number)

    def _rise(self, level: int, key: bytes, number: int) -> None:
        """Add a page to the level above. If that fills a branch page, add that one to the next level, and so on."""
        full = self._branches[level].add(key, number)
        if full is not None:
            self._add_above(level)
            self._rise(level + 1, *full)

    def _encode_table(self) -> bytes:
        parts = self._parts
        numbers = [self._element_flags] * (2 * len(parts))  # of each item: flags, position, key size, value size
        position = len(parts) // 2 * ELEMENT_BYTES
        for at in range(0, len(parts), 2):
            key_bytes, value_bytes = len(parts[at]), len(parts[at + 1])
            numbers[2 * at + 1] = position
            numbers[2 * at + 2] = key_bytes
            numbers[2 * at + 3] = value_bytes
            position += key_bytes + value_bytes - ELEMENT_BYTES
        return pack(f"<{len(numbers)}I", *numbers)


class _Level:
    """Entries (first key, page) of one level that are not in a branch page yet."""

    def __init__(self, writer: BoltWriter) -> None:
        self._writer = writer
        self._entries: list[tuple[bytes, int]] = []
        self._sizes: list[int] = []
        self._bytes = 0

    def add(self, key: bytes, number: int) -> tuple[bytes, int] | None:
        """Add an entry; return the entry of a branch page, if one was written."""
        size = ELEMENT_BYTES + len(key)
        self._entries.append((key, number))
        self._sizes.append(size)
        self._bytes += size
        if self._bytes < 2 * self._writer.page_bytes or len(self._entries) < 4:
            return None
        return self._write_first()

    def take_rest(self, above: _Level) -> list[tuple[bytes, int]]:
        """Write the remaining entries as branch pages into `above`, or return the entry of the only page."""
        if len(self._entries) == 1 and not above._entries:
            return self._entries
        while self._entries:
            above._take(self._write_first())
        return []

    def _take(self, entry: tuple[bytes, int]) -> None:
        self._entries.append(entry)
        size = ELEMENT_BYTES + len(entry[0])
        self._sizes.append(size)
        self._bytes += size

    def _write_first(self) -> tuple[bytes, int]:
        """Write one branch page with the first entries."""
        count, size, limit = 0, HEADER_BYTES, self._writer.page_bytes
        while count < len(self._entries) and (count < 2 or size + self._sizes[count] <= limit):
            size += self._sizes[count]
            count += 1
        if len(self._entries) - count == 1:  # A branch page must have at least two children.
            count = count - 1 if count > 2 else count + 1
        entries, self._entries = self._entries[:count], self._entries[count:]
        self._bytes -= sum(self._sizes[:count])
        del self._sizes[:count]
        position = count * ELEMENT_BYTES
        elements: list[bytes] = []
        for key, number in entries:
            elements.append(pack("<IIQ", position, len(key), number))
            position += len(key) - ELEMENT_BYTES
        content = b"".join(elements + [key for key, _ in entries])
        page = self._writer.write_page(BRANCH, count, HEADER_BYTES + len(content), [content])
        return entries[0][0], page
