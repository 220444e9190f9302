"""A compact copy of the store: its LMDB file without the free pages. Native snapshots stream it.

LMDB copies pages without checking them, so a copy would carry corruption along. Three checks prevent that:

    records     match their checksums
    lookups     find every key. A scan does not read the keys of branch pages, so it cannot show that one is wrong.
    page heads  have valid flags and bounds. Only the next write to that page would rely on them.
"""

import os
import struct
from collections.abc import Generator, Iterator
from itertools import takewhile
from typing import Any, Final

import lmdb

from etcdkit.base.host import system
from etcdkit.storage.backend.checksums.blocks import DATABASE
from etcdkit.storage.backend.damage import LMDB_DAMAGE
from etcdkit.storage.backend.pages.page_file import BRANCH, HEADER_BYTES, LEAF, OVERFLOW
from etcdkit.storage.backend.pages.tree import Tree
from etcdkit.storage.backend.reader import BackendReader, Item

# A multiple of every page size, and at least the two meta pages.
PIECE_BYTES: Final = 256 * 1024
# With fewer records in a leaf, to find its ends costs more than to look up all its keys.
LEAF_RECORDS_MIN: Final = 8

_LEAK_TEXT: Final = "the store has pages that are neither used nor free"
_LAST_PAGE_OFFSET: Final = 136  # in a meta page
_PAGE_HEAD: Final = struct.Struct("<10xHHH")


class CopyUnavailable(Exception):
    """LMDB cannot copy these pages. That is no sign of corruption: the records can be copied one by one."""


def verify_store(reader: BackendReader) -> None:
    """Check records and lookups. Raise StoreDamaged."""
    version, txn = reader.version, reader.txn
    try:
        for name, db, chunks in reader.list_databases():
            tree = Tree(version.pages, txn.get(name, b""))
            # No checksum shows that the keys of the checksums are in order.
            is_by_leaf = name != DATABASE and tree.records >= LEAF_RECORDS_MIN * tree.leaves
            runs, count = (_split_at_leaves(chunks, tree), _count_in_leaf) if is_by_leaf else (chunks, _count_found)
            # In the same pass: a large store would have left the page cache before a second one.
            found = sum(count(txn, db, run) for run in runs)
            expected = txn.stat(db)["entries"]
            if found != expected:
                raise version.damaged(f"lookups find {found} of {expected} records")
    except LMDB_DAMAGE as error:
        raise version.damaged(str(error)) from error


def _split_at_leaves(chunks: Iterator[list[Item]], tree: Tree) -> Iterator[list[Item]]:
    """Yield runs of items that share a leaf. From the first page that cannot be read, each item is a run."""
    counts = takewhile(bool, tree.count_leaf_records())
    left = 0  # in the current leaf
    for chunk in chunks:
        start = 0
        while start < len(chunk):
            left = left or next(counts, 1)
            run = chunk[start : start + left]
            yield run
            start += len(run)
            left -= len(run)


def _count_in_leaf(txn: Any, db: Any, run: list[Item]) -> int:
    """Return how many of the sorted items of one leaf a lookup finds.

    A binary search never sends a larger key to an earlier child, even if the branch page is corrupt. So if the first
    and the last key lead to this leaf, all keys between them do, too.
    """
    if txn.get(run[0][0], None, db) is not None and txn.get(run[-1][0], None, db) is not None:
        return len(run)
    return _count_found(txn, db, run)


def _count_found(txn: Any, db: Any, run: list[Item]) -> int:
    return sum(txn.get(key, None, db) is not None for key, _ in run)


class CompactCopy:
    """The `size` bytes of a copy of what `reader` sees. Iterate once, and close it before the reader.

    Both steps raise StoreDamaged, lmdb.Error or OSError. The copy is good only if the iteration ends without an error.
    """

    def __init__(self, reader: BackendReader) -> None:
        """Raise CopyUnavailable, too."""
        if not lmdb.version(subpatch=True)[3]:
            raise CopyUnavailable("this py-lmdb lacks its own patches to LMDB, and cannot copy a given transaction")
        verify_store(reader)
        self._version = reader.version
        self._page_bytes = int(self._version.env.stat()["psize"])
        self._pieces = _read_pieces(reader)
        try:
            self._first = next(self._pieces)
        except lmdb.IncompatibleError as error:  # in a small store, LMDB finds a leak before it writes anything
            raise CopyUnavailable(_LEAK_TEXT) from error
        (last_page,) = struct.unpack_from("<Q", self._first, self._page_bytes + _LAST_PAGE_OFFSET)
        self.size: int = (last_page + 1) * self._page_bytes
        if self.size > self._version.file_bytes():
            self.close()
            raise self._version.damaged("it has more free pages than pages")
        if self.size > self._version.used_bytes(reader.txn):
            self.close()
            raise CopyUnavailable(_LEAK_TEXT)

    def __iter__(self) -> Iterator[bytes]:
        piece, remaining = self._first, self.size
        head = 2 * self._page_bytes
        while piece:
            try:
                following = next(self._pieces, b"")  # LMDB reports a failure last
            except lmdb.IncompatibleError as error:  # there is no leak, so a page has a wrong length
                raise self._version.damaged(str(error)) from error
            remaining -= len(piece)
            if remaining < len(following) or (remaining and not following):
                raise self._version.damaged("its used and free pages do not add up")
            while head < len(piece):
                head += self._check_page(piece, head) * self._page_bytes
            head -= len(piece)
            yield piece
            piece = following

    def close(self) -> None:
        self._pieces.close()

    def _check_page(self, piece: bytes, start: int) -> int:
        """Check the head at `start`, and return the number of pages that it belongs to."""
        kind, lower, upper = _PAGE_HEAD.unpack_from(piece, start)
        if kind == OVERFLOW and (lower or upper):
            return int(lower | upper << 16)
        if kind in (BRANCH, LEAF) and HEADER_BYTES <= lower <= upper <= self._page_bytes and lower % 2 == 0:
            node_offsets = memoryview(piece)[start + HEADER_BYTES : start + lower].cast("H")
            if upper == min(node_offsets, default=self._page_bytes):
                return 1
        raise self._version.damaged("the head of a page is not valid")


def _read_pieces(reader: BackendReader) -> Generator[bytes]:
    """Yield what LMDB writes. It can write only to a descriptor, and blocks meanwhile."""
    from concurrent.futures import ThreadPoolExecutor  # it imports logging, which other jobs' children do without

    read_end, write_end = os.pipe()
    system.enlarge_pipe(write_end, 4 * PIECE_BYTES)  # the two threads then wake each other less often

    def write() -> None:
        try:
            reader.version.env.copyfd(write_end, compact=True, txn=reader.txn)
        except lmdb.IncompatibleError:
            raise  # the pages do not add up; the caller knows whether that is a leak
        except LMDB_DAMAGE as error:
            raise reader.version.damaged(str(error)) from error
        finally:
            os.close(write_end)

    # The pipe is closed first, which ends an unfinished copy.
    with ThreadPoolExecutor(1) as thread, open(read_end, "rb") as pipe:
        written = thread.submit(write)
        while piece := pipe.read(PIECE_BYTES):
            yield piece
        written.result()
