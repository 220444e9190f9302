"""Lists of changes, in the order of their revisions: cuts them into parts, and finds the changes of a key or range."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter

from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.event import WatchEvent
from etcdkit.state.watch.range_tree import OPEN_END


class SortedKeys:
    """Changes sorted by key: finds those of a key or range without a look at each change."""

    __slots__ = ("_changes", "_order", "_keys", "_events")

    def __init__(self, changes: Sequence[Change]) -> None:
        self._changes = changes
        self._order = sorted(range(len(changes)), key=lambda index: changes[index].key)
        self._keys = [changes[index].key for index in self._order]
        self._events: list[WatchEvent | None] = [None] * len(changes)

    def select(self, key: bytes, range_end: bytes | None, first_revision: int) -> list[WatchEvent]:
        """Return the events of the range from `first_revision` on, in order."""
        keys = self._keys
        start = bisect_left(keys, key)
        if range_end is None:
            stop = bisect_left(keys, key + b"\0", start)
        else:
            stop = len(keys) if range_end == OPEN_END else bisect_left(keys, range_end, start)
        return [
            self._events[index] or self._make(index)
            for index in sorted(self._order[start:stop])
            if self._changes[index].revision >= first_revision
        ]

    def _make(self, index: int) -> WatchEvent:
        event = self._events[index] = WatchEvent(self._changes[index])
        return event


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
