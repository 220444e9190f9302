"""Adds up keys and bytes by prefix, and keeps the largest prefixes.

    keys      /a/b/1  /a/b/2  /a/c  /d/1
    depth 1   /a/                   /d/
    depth 2   /a/b/           /a/c  /d/1      a key with fewer parts is a row of its own

Keys come in order, so the keys of a row follow each other. A finished row is either among the largest or is added to
the rest: the sums are exact, and memory does not grow with the store.
"""

import heapq
from dataclasses import dataclass


@dataclass(slots=True)
class UsageRow:
    """Sizes are those of keys and values together. Only a file tells about old revisions."""

    name: bytes = b""
    is_key: bool = False  # The name is a whole key, not a prefix.
    keys: int = 0
    size_bytes: int = 0
    old_revisions: int = 0
    old_bytes: int = 0

    def add(self, other: UsageRow) -> None:
        self.keys += other.keys
        self.size_bytes += other.size_bytes
        self.old_revisions += other.old_revisions
        self.old_bytes += other.old_bytes


@dataclass(frozen=True, slots=True)
class UsageReport:
    revision: int
    rows: list[UsageRow]  # the largest first
    rest: UsageRow  # the sum of the rows that are left out
    rest_rows: int
    total: UsageRow


class UsageTally:
    """The sums for the keys below `prefix`."""

    def __init__(self, prefix: bytes, *, depth: int, delimiter: bytes, rows_max: int) -> None:
        assert depth >= 1 and delimiter and rows_max >= 1
        self.prefix = prefix
        self._depth = depth
        self._delimiter = delimiter
        self._rows_max = rows_max
        self._last_key = b""
        self._row: UsageRow | None = None
        self._row_count = 0
        # A heap by size. Of equal rows the first ones stay.
        self._largest: list[tuple[int, int, UsageRow]] = []
        self._rest = UsageRow()

    def add(self, key: bytes, size_bytes: int, *, is_old: bool = False) -> None:
        """Count a key, or an old revision of it."""
        assert key >= self._last_key and key.startswith(self.prefix)
        self._last_key = key
        row = self._row
        if row is None or not (key == row.name if row.is_key else key.startswith(row.name)):
            self._end_row()
            row = self._row = self._begin_row(key)
        if is_old:
            row.old_revisions += 1
            row.old_bytes += size_bytes
        else:
            row.keys += 1
            row.size_bytes += size_bytes

    def report(self, revision: int) -> UsageReport:
        """Return the result, after the last key."""
        self._end_row()
        rows = [row for _, _, row in sorted(self._largest, reverse=True)]
        total = UsageRow()
        for row in (*rows, self._rest):
            total.add(row)
        return UsageReport(revision, rows, self._rest, self._row_count - len(rows), total)

    def _begin_row(self, key: bytes) -> UsageRow:
        end = len(self.prefix)
        for _ in range(self._depth):
            # A delimiter at the very beginning belongs to the name: `/` alone would be a folder without a name.
            cut = key.find(self._delimiter, end + 1)
            if cut < 0:
                return UsageRow(key, is_key=True)
            end = cut + len(self._delimiter)
        return UsageRow(key[:end])

    def _end_row(self) -> None:
        row, self._row = self._row, None
        if row is None:
            return
        self._row_count += 1
        heapq.heappush(self._largest, (row.size_bytes + row.old_bytes, -self._row_count, row))
        if len(self._largest) > self._rows_max:
            self._rest.add(heapq.heappop(self._largest)[2])
