"""Lists of changes, in the order of their revisions: cuts them into parts, and finds the changes of a key or range."""

from bisect import bisect_right
from collections.abc import Sequence
from operator import attrgetter

from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.event import WatchEvent
from etcdkit.state.watch.range_tree import OPEN_END


class ChangesByRange:
    """Changes, divided at the bounds of some watched ranges: finds those of a range without a look at each change.

    To sort the changes by key would cost more: usually there are far fewer ranges.
    """

    __slots__ = ("_changes", "_bounds", "_parts", "_events")

    def __init__(self, changes: list[Change], ranges: list[tuple[bytes, bytes | None]]) -> None:
        self._changes = changes
        ends = {_end_of(key, range_end) for key, range_end in ranges}
        self._bounds = sorted(ends | {key for key, _ in ranges})
        # Part n has the positions of the changes with keys from bound n-1 up to, and without, bound n.
        self._parts: list[list[int]] = [[] for _ in range(len(self._bounds) + 1)]
        for index, change in enumerate(changes):
            self._parts[bisect_right(self._bounds, change.key)].append(index)
        self._events: list[WatchEvent | None] = [None] * len(changes)

    def select(self, key: bytes, range_end: bytes | None, first_revision: int) -> list[WatchEvent]:
        """Return the events of one of the ranges from `first_revision` on, in order."""
        start = bisect_right(self._bounds, key)
        stop = len(self._parts) if range_end == OPEN_END else bisect_right(self._bounds, _end_of(key, range_end))
        indexes: list[int] = []
        for part in self._parts[start:stop]:
            indexes += part
        indexes.sort()
        return [
            self._events[index] or self._make(index)
            for index in indexes
            if self._changes[index].revision >= first_revision
        ]

    def _make(self, index: int) -> WatchEvent:
        event = self._events[index] = WatchEvent(self._changes[index])
        return event


def _end_of(key: bytes, range_end: bytes | None) -> bytes:
    return key + b"\0" if range_end is None else range_end


def cut_at_revision(changes: Sequence[Change], start: int, bytes_max: int) -> int:
    """Return the end of the part that begins at `start`: whole revisions up to `bytes_max`, or one larger revision."""
    size = 0
    boundary = start
    revision = changes[start].revision
    for index in range(start, len(changes)):
        change = changes[index]
        if change.revision != revision:
            boundary, revision = index, change.revision
        size += len(change.kv_bytes)
        if size > bytes_max and boundary > start:
            return boundary
    return len(changes)


def find_large_revision(changes: Sequence[Change], count_max: int) -> tuple[int, int] | None:
    """Return start and end of the first revision that has more than `count_max` changes, or None."""
    for start in range(len(changes) - count_max):
        revision = changes[start].revision
        if changes[start + count_max].revision == revision:
            return start, bisect_right(changes, revision, start, key=attrgetter("revision"))
    return None
