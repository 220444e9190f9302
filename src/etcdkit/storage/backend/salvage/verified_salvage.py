"""Reads what is intact in a damaged store that has checksums, and names exactly what is not.

1. The intact blocks of checksums are collected. They list the records that the store should have.
2. `salvage` walks the buckets. A record is taken if its block confirms it, or if that block is lost.
3. If records are still missing, all pages are searched for them, also the free ones.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from etcdkit.base.varint import decode_varint
from etcdkit.storage.backend.checksums.blocks import (
    CHECKSUM_BYTES,
    DATABASE,
    TOTALS_KEY,
    Block,
    Total,
    checksum_of,
    decode_block,
    decode_totals,
    split_checksums,
)
from etcdkit.storage.backend.long_keys import stored_item
from etcdkit.storage.backend.pages.page_file import LEAF, PageFile, Roots, kind_of, nodes_of
from etcdkit.storage.backend.salvage.walk import Gap, Salvage, Take, item_of, read_databases, read_pages, read_tree
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.recognise import is_valid


def read_verified(file: PageFile, roots: Roots, take: Take) -> Salvage:
    """Like `read_pages`, but no record that differs from its checksum is given."""
    checklists = _read_checklists(file, roots)

    def take_intact(bucket: Bucket, key: bytes, value: bytes) -> None:
        stored = stored_item(key, value) if bucket in buckets.WITH_LONG_KEYS else (key, value)
        checklist = checklists[bucket]
        number = checklist.find_block(stored[0])
        if number is None:
            checklist.unverified += 1
            take(bucket, key, value)
        elif checklist.tick(number, *stored):
            take(bucket, key, value)
        else:
            reject(bucket, key, value)

    def reject(bucket: Bucket, key: bytes, value: bytes) -> None:
        checklists[bucket].rejected[key] = value

    walked = read_pages(file, roots, take_intact, reject)
    if incomplete := [checklist for checklist in checklists if checklist.find_gaps()]:
        _search_pages(file, incomplete, take)
    found = Salvage(damaged_pages=walked.damaged_pages + len(incomplete), missing_records=walked.missing_records)
    for checklist in checklists:
        gaps = checklist.find_gaps()
        missing = checklist.count_missing()
        if not checklist.has_all_blocks:
            found.damaged_pages += 1
            found.unverified.append(checklist.bucket)
            gaps += [gap for gap in walked.gaps if gap.bucket == checklist.bucket]
            if missing and not gaps:
                gaps = [Gap(checklist.bucket, None, None)]
        if checklist.bucket == buckets.KEY and missing is not None:
            found.missing_records = missing
        found.gaps += checklist.name_rejected(gaps)
    return found


class _Checklist:
    """The records that one bucket should have, and which of them were found."""

    def __init__(self, bucket: Bucket, blocks: list[Block], total: Total | None) -> None:
        self.bucket = bucket
        self.unverified = 0  # records whose block is lost
        self.rejected: dict[bytes, bytes] = {}
        self._total = total
        self._blocks = sorted(blocks, key=lambda block: block.first)
        self._firsts = [block.first for block in self._blocks]
        # For each checksum of each block: the key of its record, once that is found.
        self._keys: list[list[bytes | None]] = [[None] * block.count for block in self._blocks]
        found = Total()
        for block in blocks:
            found.add(block)
        self.has_all_blocks = total is not None and found.encode() == total.encode()

    def find_block(self, key: bytes) -> int | None:
        number = bisect_right(self._firsts, key) - 1
        return number if number >= 0 and self._blocks[number].covers(key) else None

    def tick(self, number: int, key: bytes, value: bytes) -> bool:
        """Return whether the record is on the list of its block, and was not found before."""
        checksums, keys, checksum = self._blocks[number].checksums, self._keys[number], checksum_of(key, value)
        at = -1
        while (at := checksums.find(checksum, at + 1)) >= 0:  # two records may have the same checksum
            slot, rest = divmod(at, CHECKSUM_BYTES)
            if not rest and keys[slot] in (None, key):
                is_new, keys[slot] = keys[slot] is None, key
                return is_new
        return False

    def count_missing(self) -> int | None:
        found = self.unverified + sum(len(keys) - keys.count(None) for keys in self._keys)
        return None if self._total is None else max(0, self._total.count - found)

    def find_gaps(self) -> list[Gap]:
        gaps: list[Gap] = []
        after: bytes | None = None
        missing: list[bytes] = []
        for block, keys in zip(self._blocks, self._keys, strict=True):
            if keys and not missing and None not in keys:
                after = keys[-1]
                continue
            for checksum, key in zip(split_checksums(block.checksums), keys, strict=True):
                if key is None:
                    missing.append(checksum)
                    continue
                if missing:
                    gaps.append(Gap(self.bucket, after, key, checksums=tuple(missing)))
                    missing.clear()
                after = key
        if missing:
            gaps.append(Gap(self.bucket, after, None, checksums=tuple(missing)))
        return gaps

    def name_rejected(self, gaps: list[Gap]) -> Iterator[Gap]:
        """Yield each gap with the keys, as clients know them, of its damaged records."""
        keys = sorted(self.rejected)
        for gap in gaps:
            first = 0 if gap.after is None else bisect_right(keys, gap.after)
            inside = keys[first : None if gap.before is None else bisect_left(keys, gap.before)]
            names = {_read_key(self.rejected[key]) if self.bucket == buckets.KEY else key for key in inside}
            yield replace(gap, names=tuple(sorted(names - {b""})))


def _read_key(stored: bytes) -> bytes:
    """Return the first field of a KeyValue whose other fields may be damaged; empty if it cannot be read."""
    if stored.startswith(b"\n"):
        with suppress(ValueError, IndexError):
            size, start = decode_varint(stored, 1)
            return stored[start : start + size]
    return b""


def _read_checklists(file: PageFile, roots: Roots) -> list[_Checklist]:
    databases = read_databases(file, roots)
    stored = dict(read_tree(file, databases[DATABASE][1])) if DATABASE in databases else {}
    totals = decode_totals(stored.get(TOTALS_KEY, b""))
    checklists: list[_Checklist] = []
    for bucket in buckets.ALL:
        total = None if totals is None else totals[bucket]
        database = databases.get(buckets.NAMES[bucket])
        if total is not None and database is not None and total.count != database[0]:
            # The checksums may be those of an older commit, and would then reject intact records.
            return [_Checklist(each, [], None) for each in buckets.ALL]
        blocks = [block for item in stored.items() if (block := decode_block(bucket, *item)) is not None]
        if total is not None:
            blocks = [block for block in blocks if block.last is not None or block.own_checksum == total.final_checksum]
        checklists.append(_Checklist(bucket, blocks, total))
    return checklists


def _search_pages(file: PageFile, checklists: list[_Checklist], take: Take) -> None:
    for number in range(2, file.count_pages()):
        page = file.read_raw(number)  # it may be in the wrong place
        for key, value, _ in nodes_of(file, page, set())[0] if kind_of(page) == LEAF else ():
            if value is None:
                continue
            for checklist in checklists:
                item, block = item_of(checklist.bucket, key, value), checklist.find_block(key)
                # A migration gives a checksum also to a record that is malformed.
                if block is not None and is_valid(checklist.bucket, *item) and checklist.tick(block, key, value):
                    take(checklist.bucket, *item)
