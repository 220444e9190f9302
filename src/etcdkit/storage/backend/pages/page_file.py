"""Reads the pages of a damaged LMDB file. LMDB itself maps the file, and ends the process if a page is not valid.

    meta      page 0 and 1: the roots of the tree of free pages and of the tree of databases, the last page, a number
              that grows with each transaction. The trees of both metas are complete.
    branch    (first key, page) of each child. LMDB never reads the key of the first child.
    leaf      (key, value), sorted; a large value is on pages of its own; a database's value is its root

Keys are sorted as bytes, except in the tree of free pages: its keys are transaction numbers, sorted as integers.

Pages have no checksum. So each number is checked against the page and the file, and a page that says it is another one
is damaged.

The layout is that of mdb.c (MDB_meta, MDB_page, MDB_node, MDB_db) on 64-bit little-endian machines.

py-lmdb's verifier cannot replace this module: it reads every leaf, which is too slow for a start, and it returns no
records. It is the judge in test_aged_stores.py. No rule here may reject a file that LMDB can write.
"""

import os
import struct
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.base.host import system

MAGIC: Final = 0xBEEFC0DE
HEADER_BYTES: Final = 16
NO_PAGE: Final = (1 << 64) - 1
BRANCH: Final = 0x01
LEAF: Final = 0x02
OVERFLOW: Final = 0x04
BIG_DATA: Final = 0x01
_DATABASE: Final = 0x02
NODE_BYTES: Final = 8
META_BYTES: Final = 152
PAGE_SIZES: Final = (4096, 8192, 16384, 32768, 65536)
_MISSING: Final = b""
_LEAF_NODE: Final = struct.Struct("<IHH")  # size of the value, flags, size of the key


class Roots(NamedTuple):
    """One of the two metas; the larger one is the newer."""

    transaction: int
    page_bytes: int
    free_root: int
    main_root: int
    last_page: int


class PageNode(NamedTuple):
    """One item of a leaf. `value` is None if the pages that hold it are damaged."""

    key: bytes
    value: bytes | None
    is_database: bool


class PageFile:
    """An open data file. Nothing is written."""

    def __init__(self, path: Path) -> None:
        self._descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        self.page_bytes = PAGE_SIZES[0]
        self.roots = self._read_metas()

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1

    def fileno(self) -> int:
        return self._descriptor

    def _read_metas(self) -> list[Roots]:
        """Return the readable metas, newest first. In a file without a commit, both are equal."""
        # The search ends at the first hit: later offsets hold users' values, which may look like a meta.
        second = next(filter(None, map(self._read_meta, PAGE_SIZES)), None)
        found = [meta for meta in (self._read_meta(0), second) if meta is not None]
        if found:
            self.page_bytes = max(found).page_bytes
        return sorted(found, reverse=True)

    def _read_meta(self, offset: int) -> Roots | None:
        page = self._read(offset, META_BYTES)
        if len(page) < META_BYTES or struct.unpack_from("<I", page, HEADER_BYTES)[0] != MAGIC:
            return None
        (page_bytes,) = struct.unpack_from("<I", page, 40)
        (free_root,) = struct.unpack_from("<Q", page, 80)
        main_root, last_page, transaction = struct.unpack_from("<QQQ", page, 128)
        if page_bytes not in PAGE_SIZES or offset not in (0, page_bytes):
            return None
        return Roots(transaction, page_bytes, free_root, main_root, last_page)

    def count_pages(self) -> int:
        """Return the number of whole pages in the file, also those that no meta knows."""
        return os.fstat(self._descriptor).st_size // self.page_bytes

    def read_page(self, number: int) -> bytes:
        """Return a page; empty if its head is damaged."""
        page = self.read_raw(number)
        return page if len(page) == self.page_bytes and struct.unpack_from("<Q", page)[0] == number else _MISSING

    def read_kind(self, number: int) -> int:
        """Return what `kind_of` says of a page, but read only its head."""
        return kind_of(self.read_head(number))

    def read_head(self, number: int) -> bytes:
        """Return the head of a page; empty if it is damaged."""
        head = self._read(number * self.page_bytes, HEADER_BYTES)
        return head if len(head) == HEADER_BYTES and struct.unpack_from("<Q", head)[0] == number else _MISSING

    def prefetch(self, number: int, count: int = 1) -> None:
        system.prefetch(self._descriptor, number * self.page_bytes, count * self.page_bytes)

    def advise_maps(self, *, is_random: bool) -> bool:
        return system.advise_maps(self._descriptor, is_random=is_random)

    def read_raw(self, number: int, count: int = 1) -> bytes:
        return self._read(number * self.page_bytes, count * self.page_bytes)

    def _read(self, offset: int, size: int) -> bytes:
        try:
            return os.pread(self._descriptor, size, offset)
        except OSError, OverflowError:  # a bad sector, or an offset that no file has
            return _MISSING


def kind_of(page: bytes) -> int:
    """Return BRANCH, LEAF or OVERFLOW; 0 for anything else."""
    if not page:
        return 0
    flags: int = struct.unpack_from("<H", page, 10)[0] & 0x2F
    return flags if flags in (BRANCH, LEAF, OVERFLOW) else 0


def node_offsets(page: bytes) -> tuple[int, ...]:
    lower, upper = struct.unpack_from("<HH", page, 12)
    if not HEADER_BYTES <= lower <= upper <= len(page) or lower & 1:
        return ()
    return struct.unpack_from(f"<{(lower - HEADER_BYTES) // 2}H", page, HEADER_BYTES)


def children_of(page: bytes, *, is_free_tree: bool = False) -> list[tuple[bytes, int]] | None:
    """Return (first key, page) of each child of a branch page; None if it is damaged."""
    children: list[tuple[bytes, int]] = []
    for offset in node_offsets(page):
        if offset + NODE_BYTES > len(page):
            return None
        low, high, top, key_bytes = struct.unpack_from("<HHHH", page, offset)
        start = offset + NODE_BYTES
        key = page[start : start + key_bytes]
        if len(key) < key_bytes:
            return None
        children.append((key, low | high << 16 | top << 32))
    keys = [key for key, _ in children[1:]]
    if is_free_tree:
        keys = [key[::-1] for key in keys]  # little-endian integers of one size
    if any(earlier >= later for earlier, later in pairwise(keys)):
        return None
    # mdb_page_search_root asserts two children in all other trees.
    children_min = 1 if is_free_tree else 2
    return children if len(children) >= children_min else None


def nodes_of(file: PageFile, page: bytes, used: set[int]) -> tuple[list[PageNode], int]:
    """Return the items of a leaf page, and how many are damaged. Adds the pages of large values to `used`."""
    nodes: list[PageNode] = []
    offsets = node_offsets(page)
    for offset in offsets:
        if offset + NODE_BYTES > len(page):
            continue
        size, flags, key_bytes = _LEAF_NODE.unpack_from(page, offset)
        start = offset + NODE_BYTES + key_bytes
        key = page[offset + NODE_BYTES : start]
        value: bytes | None = page[start : start + size]
        if flags & BIG_DATA:
            value = _read_large(file, page[start : start + 8], size, used)
        elif start + size > len(page):
            continue
        nodes.append(PageNode(key, value, bool(flags & _DATABASE)))
    return nodes, len(offsets) - len(nodes)


def _read_large(file: PageFile, pointer: bytes, size: int, used: set[int]) -> bytes | None:
    if len(pointer) < 8:
        return None
    (number,) = struct.unpack("<Q", pointer)
    count = -(-(HEADER_BYTES + size) // file.page_bytes)
    if number + count > file.count_pages():
        return None
    used.update(range(number, number + count))
    # Only the first page has a head. If that is damaged, the value may still be whole: the caller checks it.
    value = file.read_raw(number, count)[HEADER_BYTES : HEADER_BYTES + size]
    return value if len(value) == size else None


def read_free_pages(file: PageFile, roots: Roots) -> set[int] | None:
    """Return the pages that hold nothing; None if the tree that lists them is damaged."""
    free: set[int] = set()
    used: set[int] = set()
    waiting = [] if roots.free_root == NO_PAGE else [roots.free_root]
    while waiting:
        number = waiting.pop()
        page = file.read_page(number)
        if number in used or kind_of(page) not in (BRANCH, LEAF):
            return None
        used.add(number)
        if kind_of(page) == BRANCH:
            children = children_of(page, is_free_tree=True)
            if children is None:
                return None
            waiting += [child for _, child in children]
            continue
        nodes, damaged = nodes_of(file, page, used)
        for node in nodes:
            if node.value is None or len(node.value) < 8 or len(node.value) % 8:
                return None
            count, *pages = struct.unpack(f"<{len(node.value) // 8}Q", node.value)
            if count > len(pages):  # it may be less: LMDB reserves a record before it knows the count
                return None
            free.update(pages[:count])
        if damaged or not nodes:
            return None
    return free | used
