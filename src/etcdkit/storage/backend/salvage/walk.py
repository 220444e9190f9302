"""Reads all that is left in a damaged store, page by page, and says what is missing.

    1. The tree of each bucket is walked. A page that cannot be read is a gap between two keys.
    2. If a branch page is damaged, the leaves below it are still there. They are the pages that are neither free nor
       found in 1, and their content tells the bucket.
    3. What is left in a damaged leaf of the bucket `key` is found by the form of its records.
    4. A page is never changed in place, so free pages hold older copies of leaves. Records never change either: those
       of a gap are taken from there, unless a compaction may have removed them.

A whole store passes without a gap, so this is also the check whether LMDB may open it.
"""

import re
import struct
from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from itertools import takewhile
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.checksums.blocks import DATABASE
from etcdkit.storage.backend.long_keys import real_item
from etcdkit.storage.backend.pages.page_file import (
    BRANCH,
    LEAF,
    NO_PAGE,
    PageFile,
    Roots,
    children_of,
    kind_of,
    nodes_of,
    read_free_pages,
)
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.recognise import find_bucket, is_valid
from etcdkit.storage.schema.revisions import decode_revision

type Take = Callable[[Bucket, bytes, bytes], None]

COMPACTED_KEYS: Final = (meta.SCHEDULED_COMPACT_REVISION, meta.FINISHED_COMPACT_REVISION)
# Length of the key, then a revision: the end of a node's head and the beginning of its content.
_RECORD: Final = re.compile(rb"[\x11\x12]\0(?=.{8}_)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Gap:
    """Items of a bucket that may be missing: after the key `after` and before the key `before`, None at the ends."""

    bucket: Bucket
    after: bytes | None
    before: bytes | None
    names: tuple[bytes, ...] = ()  # the keys that its damaged records show
    checksums: tuple[bytes, ...] = ()  # of its missing records, as far as the store has them

    def covers(self, bucket: Bucket, key: bytes) -> bool:
        """Return whether an item with this key may be missing here."""
        is_after = self.after is None or key > self.after
        return bucket == self.bucket and is_after and (self.before is None or key < self.before)

    def __str__(self) -> str:
        names = ", among them " + ", ".join(repr(name)[1:] for name in self.names) if self.names else ""
        if self.bucket != buckets.KEY:
            return f"some of the bucket {buckets.NAMES[self.bucket].decode()}{names}"
        first = decode_revision(self.after)[0] if self.after else 1
        last = str(decode_revision(self.before)[0]) if self.before else "the newest"
        return f"keys written between revision {first} and {last}{names}"


class GapSet:
    """Finds out by bisection whether any of many gaps covers an item. They may overlap."""

    def __init__(self, gaps: Iterable[Gap]) -> None:
        self._gaps: list[Gap] = []  # Invariant: both their beginnings and their ends ascend.
        for gap in sorted(gaps, key=_beginning_of):
            last = self._gaps[-1] if self._gaps else None
            if last is None or last.bucket != gap.bucket or _ends_before(last, gap):
                self._gaps.append(gap)

    def covers(self, bucket: Bucket, key: bytes) -> bool:
        at = bisect_left(self._gaps, (bucket, key), key=_beginning_of)
        return at > 0 and self._gaps[at - 1].covers(bucket, key)

    def includes(self, gap: Gap) -> bool:
        """Return whether a gap lies within one of these."""
        at = bisect_left(self._gaps, (gap.bucket, (gap.after or b"") + b"\0"), key=_beginning_of)
        return at > 0 and self._gaps[at - 1].bucket == gap.bucket and not _ends_before(self._gaps[at - 1], gap)


def _beginning_of(gap: Gap) -> tuple[Bucket, bytes]:
    return gap.bucket, gap.after or b""


def _ends_before(gap: Gap, other: Gap) -> bool:
    return gap.before is not None and (other.before is None or gap.before < other.before)


@dataclass(slots=True)
class Salvage:
    """What a walk through the pages found."""

    gaps: list[Gap] = field(default_factory=list)
    damaged_pages: int = 0
    # How many records of the bucket `key` are missing; None if the store does not say how many there were.
    missing_records: int | None = 0
    unverified: list[Bucket] = field(default_factory=list)  # some of their checksums are lost

    @property
    def is_whole(self) -> bool:
        return not self.gaps and not self.damaged_pages


def read_pages(file: PageFile, roots: Roots, take: Take | None = None, reject: Take | None = None) -> Salvage:
    """Give all readable items to `take`, unordered, and malformed ones to `reject`; return what is missing."""
    return _Walk(file, roots, take or _ignore, reject or _ignore).run()


def read_databases(file: PageFile, roots: Roots) -> dict[bytes, tuple[int, int]]:
    """Return name -> (number of items, root) of the readable databases. There are few, so they are on one page."""
    page = file.read_page(roots.main_root)
    nodes = nodes_of(file, page, set())[0] if kind_of(page) == LEAF else []
    return {
        node.key: struct.unpack_from("<QQ", node.value, 32)
        for node in nodes
        if node.is_database and node.value is not None and len(node.value) == 48
    }


def read_tree(file: PageFile, root: int) -> Iterator[tuple[bytes, bytes]]:
    """Yield the readable items of one database, in order."""
    waiting, seen = [root], set()
    while waiting:
        number = waiting.pop()
        page = b"" if number in seen else file.read_page(number)
        seen.add(number)
        if kind_of(page) == BRANCH:
            waiting += [child for _, child in reversed(children_of(page) or [])]
        elif kind_of(page) == LEAF:
            yield from ((node.key, node.value) for node in nodes_of(file, page, set())[0] if node.value is not None)


def read_notes(path: Path) -> dict[bytes, bytes]:
    """Return the records about the store itself (blocks.py), from the newest commit in which they are readable."""
    with closing(PageFile(path)) as file:
        for roots in file.roots:
            _, root = read_databases(file, roots).get(DATABASE, (0, NO_PAGE))
            if notes := dict(takewhile(lambda item: item[0].startswith(b"/"), read_tree(file, root))):
                return notes
    return {}


def _ignore(bucket: Bucket, key: bytes, value: bytes) -> None:
    """The default of `take`."""


def item_of(bucket: Bucket, key: bytes, value: bytes) -> tuple[bytes, bytes]:
    """Return the real item; an empty one, which is never valid, if its long key is cut off."""
    try:
        return real_item(key, value) if bucket in buckets.WITH_LONG_KEYS else (key, value)
    except StorageError:
        return b"", b""


class _Walk:
    """One pass over the pages of one meta."""

    def __init__(self, file: PageFile, roots: Roots, take: Take, reject: Take) -> None:
        self._file = file
        self._roots = roots
        self._take = take
        self._reject = reject
        self._found = Salvage()
        self._used: set[int] = {0, 1, roots.main_root}
        self._last_key: bytes | None = None  # of the bucket that is walked
        self._open_gap: Gap | None = None  # a gap whose end is not known yet
        self._is_branch_lost = False
        self._counts = [0] * buckets.COUNT  # of given items
        self._compacted = b""  # the key of the compacted revision
        self._remains: dict[bytes, bytes] = {}  # records in damaged leaves; their unused part may hold old copies
        self._loose: set[bytes] = set()  # given records that no tree leads to

    def run(self) -> Salvage:
        databases = read_databases(self._file, self._roots)
        self._found.damaged_pages += not databases.keys() >= set(buckets.NAMES)
        entries: dict[Bucket, int] = {}
        for bucket in buckets.ALL:
            if buckets.NAMES[bucket] not in databases:
                self._is_branch_lost = True
                self._found.gaps.append(Gap(bucket, None, None))
                continue
            entries[bucket], root = databases[buckets.NAMES[bucket]]
            self._last_key = self._open_gap = None
            if root != NO_PAGE:
                self._walk(bucket, root)
            if self._open_gap is not None:
                self._found.gaps.append(self._open_gap)
        free = read_free_pages(self._file, self._roots)
        if free is None:
            self._found.damaged_pages += 1
        elif self._is_branch_lost:
            self._take_orphans(free)
        gaps = GapSet(self._found.gaps)
        for key, value in self._remains.items():
            if gaps.covers(buckets.KEY, key):
                self._give_copy(key, value)
        self._settle_gaps(entries)
        if free and self._found.gaps:
            self._take_old_copies(free)
            self._settle_gaps(entries)
        return self._found

    def _settle_gaps(self, entries: dict[Bucket, int]) -> None:
        """Forget the gaps of buckets that are complete: each database knows how many items it has."""
        complete = {bucket for bucket, count in entries.items() if count <= self._counts[bucket]}
        self._found.gaps = [gap for gap in self._found.gaps if gap.bucket not in complete]
        known = entries.get(buckets.KEY)
        self._found.missing_records = None if known is None else max(0, known - self._counts[buckets.KEY])

    def _walk(self, bucket: Bucket, number: int) -> None:
        page = self._file.read_page(number) if number <= self._roots.last_page and number not in self._used else b""
        self._used.add(number)
        kind = kind_of(page)
        if kind == LEAF:
            self._take_leaf(bucket, page)
            return
        children = children_of(page) if kind == BRANCH else None
        if children is None:
            self._miss(bucket)
            # It may have been a branch or a leaf. What is left of a leaf is found by its form.
            self._is_branch_lost = True
            self._take_remains(bucket, self._file.read_raw(number))
            return
        for _, child in children:
            self._walk(bucket, child)

    def _miss(self, bucket: Bucket) -> None:
        self._found.damaged_pages += 1
        if self._open_gap is None:
            self._open_gap = Gap(bucket, self._last_key, None)

    def _take_leaf(self, bucket: Bucket, page: bytes) -> None:
        nodes, damaged = nodes_of(self._file, page, self._used)
        if not nodes:
            self._miss(bucket)
            self._take_remains(bucket, page)
            return
        is_missing = bool(damaged)
        for name, stored, _ in nodes:
            is_sorted = self._last_key is None or name > self._last_key
            key, value = item_of(bucket, name, stored or b"")
            if stored is None or not is_sorted or not is_valid(bucket, key, value):
                self._reject(bucket, name, stored or b"")
                is_missing = True
                continue
            if self._open_gap is not None:
                self._found.gaps.append(Gap(bucket, self._open_gap.after, name))
                self._open_gap = None
            if is_missing:
                self._found.damaged_pages += 1
                self._found.gaps.append(Gap(bucket, self._last_key, name))
                is_missing = False
            self._last_key = name
            self._give(bucket, key, value)
        if is_missing:
            self._miss(bucket)

    def _give(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        if bucket == buckets.META and key in COMPACTED_KEYS:
            self._compacted = max(self._compacted, value)
        self._counts[bucket] += 1
        self._take(bucket, key, value)

    def _give_copy(self, key: bytes, value: bytes) -> None:
        """Give a record that fills a gap, once. It does not count if a compaction may have removed it."""
        if key not in self._loose:
            self._loose.add(key)
            self._counts[buckets.KEY] += key > self._compacted
            self._take(buckets.KEY, key, value)

    def _take_remains(self, bucket: Bucket, page: bytes) -> None:
        """Collect the records of a page whose head is damaged."""
        if bucket != buckets.KEY:
            return
        for match in _RECORD.finditer(page):
            start = match.end()
            low, high, flags, key_bytes = struct.unpack_from("<HHHH", page, start - 8) if start >= 8 else (0, 0, 1, 0)
            size = low | high << 16
            key, value = page[start : start + key_bytes], page[start + key_bytes : start + key_bytes + size]
            if not flags and size and len(value) == size and is_valid(bucket, key, value):
                self._remains[key] = value

    def _take_orphans(self, free: set[int]) -> None:
        """Give the items of leaves that no readable branch leads to."""
        for number in range(2, self._roots.last_page + 1):
            if number in free or number in self._used:
                continue
            page = self._file.read_page(number)
            if kind_of(page) != LEAF:
                continue
            for node in nodes_of(self._file, page, self._used)[0]:
                if node.value is None or node.is_database:
                    continue
                key, value = item_of(buckets.AUTH_USERS, node.key, node.value)  # any bucket with long keys
                bucket = find_bucket(key, value)
                if bucket is not None:
                    self._loose.add(key)
                    self._counts[bucket] += 1
                    self._take(bucket, key, value)

    def _take_old_copies(self, free: set[int]) -> None:
        """Give the records of the gaps that free pages still hold. What a crash left there is newer than all gaps."""
        closed = [gap for gap in self._found.gaps if gap.bucket == buckets.KEY and gap.before is not None]
        gaps = GapSet(closed)
        found: dict[bytes, bytes] = {}
        for number in free if closed else ():
            page = self._file.read_page(number)
            for node in nodes_of(self._file, page, set())[0] if kind_of(page) == LEAF else ():
                if gaps.covers(buckets.KEY, node.key) and node.value and is_valid(buckets.KEY, node.key, node.value):
                    found[node.key] = node.value
        is_exact = len(found) == self._found.missing_records
        for key, value in found.items():
            if is_exact or key > self._compacted:
                self._give_copy(key, value)
