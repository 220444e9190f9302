"""Reads all that is left in a damaged bbolt file, and says what is missing.

Its pages have no checksums, so damage shows only in the structure: the table of a page must describe its data without
a hole, its keys must lie between those of its parent, and each item must have the form of its bucket. A page that fails
is a gap. A changed byte within an item is often not noticed.
"""

import json
from collections.abc import Iterator
from contextlib import closing
from itertools import pairwise
from pathlib import Path
from struct import pack, unpack_from
from typing import Final

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.storage.backend.salvage.walk import COMPACTED_KEYS, Gap, Take
from etcdkit.storage.bolt.pages import BRANCH, BUCKET_HEADER, ELEMENT_BYTES, HEADER_BYTES, PAGE_HEADER, BoltError
from etcdkit.storage.bolt.reader import BoltReader, Item
from etcdkit.storage.bolt.trees import DEPTH_MAX, INLINE
from etcdkit.storage.schema import buckets, meta, records
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.recognise import find_bucket, is_valid
from etcdkit.storage.schema.revisions import is_revision, is_tombstone

_COUNT_OFFSET: Final = 10
_NUMBERS: Final = (meta.CONSISTENT_INDEX, meta.TERM, b"authRevision")


def read_bolt(path: Path, take: Take) -> list[Gap]:
    """Give all readable items to `take`, in order. Raise BoltError if not even the list of buckets is readable."""
    gaps: list[Gap] = []
    with closing(_TolerantReader(path)) as reader:
        names = reader.bucket_names()
        has_unknown_name = not buckets.BY_NAME.keys() >= set(names)
        for bucket in buckets.ALL:
            if buckets.NAMES[bucket] in names:
                gaps += _read_bucket(bucket, reader.salvage(buckets.NAMES[bucket]), take)
            elif has_unknown_name:
                gaps.append(Gap(bucket, None, None))
    return gaps


def _read_bucket(bucket: Bucket, items: Iterator[Item | None], take: Take) -> Iterator[Gap]:
    last: bytes | None = None
    is_in_gap = False
    for item in items:
        if item is None or not _has_form(bucket, *item):
            is_in_gap = True
            continue
        if is_in_gap:
            yield Gap(bucket, last, item[0])
        last, is_in_gap = item[0], False
        take(bucket, *item)
    if is_in_gap:
        yield Gap(bucket, last, None)


def _has_form(bucket: Bucket, key: bytes, value: bytes) -> bool:
    """Return whether a member can read an item."""
    if bucket == buckets.KEY:
        return is_valid(bucket, key, value) and (not value or _has_own_fields(key, KeyValue.FromString(value)))
    if bucket in (buckets.META, buckets.AUTH) and key in _NUMBERS:
        return len(value) == 8
    if bucket == buckets.META and key in COMPACTED_KEYS:
        return is_revision(value)
    if bucket in (buckets.ALARM, buckets.AUTH):
        return find_bucket(key, value) == bucket
    if bucket == buckets.CLUSTER and key == records.DOWNGRADE:
        return _is_downgrade(value)
    return is_valid(bucket, key, value)


def _has_own_fields(name: bytes, kv: KeyValue) -> bool:
    size = kv.ByteSize()
    kv.DiscardUnknownFields()
    is_created = kv.version > 0 and 0 < kv.create_revision <= kv.mod_revision
    return kv.ByteSize() == size and is_created != is_tombstone(name)


def _is_downgrade(value: bytes) -> bool:
    try:
        return {"target-version", "enabled"} <= set(json.loads(value))
    except ValueError, TypeError:
        return False


class _TolerantReader(BoltReader):
    def salvage(self, bucket: bytes) -> Iterator[Item | None]:
        """Yield the items of a bucket in order, and None in place of each part that cannot be read."""
        value = self._roots[bucket]
        root, _ = BUCKET_HEADER.unpack_from(value)
        try:
            if root:
                yield from self._salvage_page(root, b"", None, ())
            else:
                yield from self._read_leaf(value[BUCKET_HEADER.size :].ljust(HEADER_BYTES, b"\0"), b"", None)
        except BoltError:
            yield None

    def _salvage_page(
        self, number: int, low: bytes, high: bytes | None, parents: tuple[int, ...]
    ) -> Iterator[Item | None]:
        """The page's keys must be at least `low`, and below `high`. A wrong pointer leads to other keys."""
        if number in parents or len(parents) > DEPTH_MAX:
            raise BoltError(f"page {number} leads to itself")
        page = self._trees.read_page(number)
        if PAGE_HEADER.unpack_from(page)[1] != BRANCH:
            yield from self._read_leaf(page, low, high, may_be_empty=not parents)
            return
        page = _correct_count(page, size_count=1)
        children = self._trees.read_children(number, page)
        keys = [_read_branch_key(page, HEADER_BYTES + at * ELEMENT_BYTES) for at in range(len(children))]
        _check_bounds(keys, low, high)
        for child, (key, next_key) in zip(children, pairwise([*keys, high]), strict=True):
            try:
                yield from self._salvage_page(child, key or b"", next_key, (*parents, number))
            except BoltError:
                yield None

    def _read_leaf(self, page: bytes, low: bytes, high: bytes | None, *, may_be_empty: bool = True) -> list[Item]:
        # No error of this method is shown, so the page needs no number.
        items = self._trees.read_items(INLINE, _correct_count(page, size_count=2))
        if items:
            self._trees.check_order(INLINE, items, None)
            _check_bounds([key for key, _ in items], low, high)
        elif not may_be_empty:
            raise BoltError("a leaf has lost its elements")
        return items


def _check_bounds(keys: list[bytes], low: bytes, high: bytes | None) -> None:
    if keys[0] < low or (high is not None and keys[-1] >= high):
        raise BoltError("a page has keys that its parent does not lead to")


def _read_branch_key(page: bytes, element: int) -> bytes:
    position, size = unpack_from("<II", page, element)
    return page[element + position : element + position + size]


def _correct_count(page: bytes, *, size_count: int) -> bytes:
    """The data follows the table, so the first element's position tells the count, if the second element confirms it.

    An element of a leaf has flags, a position and two sizes; that of a branch begins with a position and one size.
    """
    start = HEADER_BYTES + 4 * (size_count - 1)
    if len(page) < HEADER_BYTES + 2 * ELEMENT_BYTES:
        return page
    position, *sizes = unpack_from(f"<{1 + size_count}I", page, start)
    count, rest = divmod(position, ELEMENT_BYTES)
    if rest or not 1 < count < 1 << 16:
        return page
    if position + sum(sizes) != unpack_from("<I", page, start + ELEMENT_BYTES)[0] + ELEMENT_BYTES:
        return page
    return page[:_COUNT_OFFSET] + pack("<H", count) + page[_COUNT_OFFSET + 2 :]
