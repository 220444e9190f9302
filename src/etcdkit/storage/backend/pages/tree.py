"""The leaves of one LMDB database: where they are, which keys share one, and how full they are. LMDB does not tell.

The answers only guide prefetching, pace a compaction and estimate a size, or their user verifies them. So a corrupt
page makes them inexact, but raises no error.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Generator, Iterator
from functools import partial
from itertools import pairwise
from typing import Final

from etcdkit.storage.backend.pages.page_file import (
    BIG_DATA,
    BRANCH,
    HEADER_BYTES,
    LEAF,
    NODE_BYTES,
    PageFile,
    kind_of,
    node_offsets,
)

# If a tenth of the records were deleted at random, such a sample finds the freed space within about 3 %.
SAMPLE_RECORDS: Final = 16_000
# Leaves are sampled in runs, because a record can move only to the leaf before its own.
RUN_LEAVES: Final = 8
_OFFSET_BYTES: Final = 2  # of each node, in the head of its page
_FLAGS_AT: Final = 4  # in a node
_LOWER_AT: Final = 12  # in the head of a page: where its offsets end
_DEPTH_MAX: Final = 32  # LMDB's CURSOR_STACK


class Tree:
    """`record` is the database's entry in the main database (MDB_db)."""

    def __init__(self, file: PageFile, record: bytes) -> None:
        self._file = file
        self._depth = min(_number(record, 6, 2), _DEPTH_MAX)
        self.leaves = _number(record, 16, 8)
        self.value_pages = _number(record, 24, 8)
        self.records = _number(record, 32, 8)
        self._root = _number(record, 40, 8)
        self._kept: dict[int, bytes] = {}

    def split_by_leaf(self, keys: list[bytes]) -> Iterator[int]:
        """Yield for each leaf in turn how many of the sorted `keys` belong to it, if any do."""
        return self._split(self._root, self._depth, keys)

    def _split(self, number: int, depth: int, keys: list[bytes]) -> Iterator[int]:
        page, offsets = self._read_branch(number) if depth > 1 else (b"", ())
        if not offsets:
            yield len(keys)
            return
        start = 0
        while start < len(keys):
            following = bisect_right(offsets, keys[start], 1, key=partial(_key_at, page))
            end = bisect_left(keys, _key_at(page, offsets[following])) if following < len(offsets) else len(keys)
            yield from self._split(_child_at(page, offsets[following - 1]), depth - 1, keys[start:end])
            start = end

    def iterate_leaves(self, start: bytes) -> Iterator[int]:
        """Yield the page number of the leaf that `start` belongs to, and of all later ones. No leaf is read."""
        return self._iterate_leaves(self._root, self._depth, start) if self._depth else iter(())

    def _iterate_leaves(self, number: int, depth: int, start: bytes) -> Iterator[int]:
        page, offsets = self._read_branch(number) if depth > 1 else (b"", ())
        if not offsets:
            yield number
            return
        following = bisect_right(offsets, start, 1, key=partial(_key_at, page))
        for offset in offsets[following - 1 :]:
            if depth == 2:
                yield _child_at(page, offset)
            else:
                yield from self._iterate_leaves(_child_at(page, offset), depth - 1, start)

    def count_leaf_records(self) -> Iterator[int]:
        """Yield the number of records of each leaf in turn, and 0 for a page that is not valid. Only heads are read."""
        return self._count_records(self._root, self._depth) if self._depth > 1 else iter(())

    def _count_records(self, branch: int, depth: int) -> Iterator[int]:
        page, offsets = self._read_branch(branch)
        if not offsets:
            yield 0
        for offset in offsets:
            if depth > 2:
                yield from self._count_records(_child_at(page, offset), depth - 1)
            else:
                head = self._file.read_head(_child_at(page, offset))
                lower = _number(head, _LOWER_AT, 2) if kind_of(head) == LEAF else 0
                yield max(0, lower - HEADER_BYTES) // _OFFSET_BYTES

    def read_leaf(self, number: int, start: bytes) -> tuple[int, Iterator[tuple[int, int, int]]]:
        """Return how many records a leaf has from `start` on, and their `_iterate_values`."""
        page = self._read(number)
        offsets = node_offsets(page) if kind_of(page) == LEAF else ()
        if not offsets or max(offsets) + NODE_BYTES > len(page):
            return 0, iter(())
        if start:
            offsets = offsets[bisect_left(offsets, start, key=partial(_key_at, page)) :]
        return len(offsets), _iterate_values(page, offsets)

    def read_keys(self, number: int, start: bytes) -> list[bytes]:
        """Return the keys of a leaf from `start` on."""
        page = self._read(number)
        keys = [_key_at(page, offset) for offset in node_offsets(page)] if kind_of(page) == LEAF else []
        return keys[bisect_left(keys, start) :]

    def find_pages(self, key: bytes) -> range:
        """Return the pages that hold the value of a key: its own, or its leaf."""
        leaf = next(self.iterate_leaves(key), 0)
        _, values = self.read_leaf(leaf, key)
        position, first, end = next(values, (-1, 0, 0))
        return range(first, end) if position == 0 else range(leaf, leaf + 1)

    def keep_edges(self) -> None:
        """Copy the pages that lead to the first and the last key: only they change between compactions.

        The tree can then be read after its transaction has ended.
        """
        for edge in (0, -1):
            number = self._root
            for _ in range(self._depth):
                self._kept[number], offsets = self._read_branch(number)
                if not offsets:
                    break
                number = _child_at(self._kept[number], offsets[edge])

    def estimate_slack(self) -> Generator[None, None, float]:
        """Return the share of the leaves that repacking would save. Yield after each leaf that is read."""
        sampled = packed = room = 0
        for number in self._sample_leaves():
            page = self._read(number)
            if kind_of(page) != LEAF:
                continue
            offsets = sorted(node_offsets(page))
            # Nodes are added from the end of a page, and have no gaps between them.
            for end, start in pairwise([len(page), *reversed(offsets)]):
                size = end - start + _OFFSET_BYTES
                if size > room:
                    packed += 1
                    room = len(page) - HEADER_BYTES
                room -= size
            sampled += 1
            yield
        return max(0.0, 1 - packed / sampled) if sampled else 0.0

    def _sample_leaves(self) -> Iterator[int]:
        """Yield one run from each stretch of leaves. Its place is random, because writes may have a period."""
        stretch = max(RUN_LEAVES, RUN_LEAVES * self.records // SAMPLE_RECORDS)
        places = _choose_places(stretch)
        place, passed = next(places), 0
        for page, offsets in self._lowest_branches(self._root, self._depth):
            while place < passed + len(offsets):
                yield _child_at(page, offsets[place - passed])
                place = next(places)
            passed += len(offsets)

    def _lowest_branches(self, number: int, depth: int) -> Iterator[tuple[bytes, tuple[int, ...]]]:
        page, offsets = self._read_branch(number)
        if depth <= 2:
            yield page, offsets
            return
        for offset in offsets:
            yield from self._lowest_branches(_child_at(page, offset), depth - 1)

    def _read(self, number: int) -> bytes:
        return self._kept.get(number) or self._file.read_page(number)

    def _read_branch(self, number: int) -> tuple[bytes, tuple[int, ...]]:
        page = self._read(number)
        return page, node_offsets(page) if kind_of(page) == BRANCH else ()


def _choose_places(stretch: int) -> Iterator[int]:
    import random  # the child process of a snapshot does without it

    rng, start = random.Random(0), 0
    while True:
        first = start + rng.randint(0, stretch - RUN_LEAVES)
        yield from range(first, first + RUN_LEAVES)
        start += stretch


def _key_at(page: bytes, offset: int) -> bytes:
    start = offset + NODE_BYTES
    return page[start : start + _number(page, start - 2, 2)]


def _iterate_values(page: bytes, offsets: tuple[int, ...]) -> Iterator[tuple[int, int, int]]:
    """Yield the position, the first page and the end page of each value that is outside of its leaf."""
    for position, offset in enumerate(offsets):
        if page[offset + _FLAGS_AT] & BIG_DATA:
            size, key_bytes = _number(page, offset, 4), _number(page, offset + NODE_BYTES - 2, 2)
            first = _number(page, offset + NODE_BYTES + key_bytes, 6)
            yield position, first, first + (HEADER_BYTES + size - 1) // len(page) + 1


def _child_at(page: bytes, offset: int) -> int:
    return _number(page, offset, 6)


def _number(data: bytes, start: int, size: int) -> int:
    """Return a little-endian number. Compiled, this loop is much faster than `int.from_bytes`."""
    number = 0
    for at in range(min(start + size, len(data)) - 1, start - 1, -1):
        number = number << 8 | data[at]
    return number
