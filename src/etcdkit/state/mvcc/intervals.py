"""A set of key intervals [start, end), kept as sorted starts and sorted ends, so that a lookup is two bisections."""

from bisect import bisect_right, insort


class Intervals:
    """What a transaction's branch deletes."""

    __slots__ = ("_starts", "_ends")

    def __init__(self) -> None:
        # Invariant: both are sorted, each on its own.
        self._starts: list[bytes] = []
        self._ends: list[bytes] = []

    def __len__(self) -> int:
        return len(self._starts)

    def add(self, start: bytes, end: bytes) -> None:
        """Add [start, end); it is empty if it ends before it starts."""
        if start < end:
            insort(self._starts, start)
            insort(self._ends, end)

    def update(self, other: Intervals) -> None:
        """Add all intervals of `other`."""
        if other._starts:
            self._starts = sorted(self._starts + other._starts)
            self._ends = sorted(self._ends + other._ends)

    def holds(self, key: bytes) -> bool:
        """Return whether one of the intervals holds `key`: more of them have begun there than have ended."""
        return bisect_right(self._starts, key) > bisect_right(self._ends, key)
