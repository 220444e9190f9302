"""Recent changes that slow streams have not received yet, kept in memory up to a limit.

Most streams are slow only for the time of a few socket writes. From memory, a late delivery costs as much as an
immediate one; only older changes are read back from the store.

Upstream keeps the events of a slow watcher in its victim batch instead, once per watcher.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter
from typing import Final

from etcdkit.state.mvcc.change import Change

# Enough for a second of ordinary load; older changes are read from the store.
BACKLOG_CHANGES_MAX: Final = 20_000
BACKLOG_BYTES_MAX: Final = 16 << 20

_revision_of = attrgetter("revision")


class Backlog:
    """The changes from `first_revision` up to the current revision; none while it does not record."""

    __slots__ = ("is_recording", "first_revision", "_changes", "size_bytes", "_bytes_max")

    def __init__(self, bytes_max: int = BACKLOG_BYTES_MAX) -> None:
        self._bytes_max = min(bytes_max, BACKLOG_BYTES_MAX)
        self.is_recording = False
        self.first_revision = 0
        self._changes: list[Change] = []  # Invariant: revisions never decrease, none is below first_revision.
        self.size_bytes = 0

    def start(self, first_revision: int) -> None:
        """Start to record, with an empty list."""
        self.is_recording = True
        self.first_revision = first_revision
        self._changes = []
        self.size_bytes = 0

    def stop(self) -> None:
        self.is_recording = False
        self._changes = []
        self.size_bytes = 0

    def append(self, changes: Sequence[Change]) -> None:
        self._changes.extend(changes)
        self.size_bytes += sum(len(change.kv_bytes) for change in changes)
        while self.size_bytes > self._bytes_max or len(self._changes) > BACKLOG_CHANGES_MAX:
            self._drop_older_half()

    def holds(self, revision: int) -> bool:
        return self.is_recording and revision >= self.first_revision

    def read(self, first: int, last: int) -> list[Change]:
        """Return the changes of revisions first..last; `holds(first)` must be true."""
        start = bisect_left(self._changes, first, key=_revision_of)
        stop = bisect_right(self._changes, last, key=_revision_of)
        return self._changes[start:stop]

    def _drop_older_half(self) -> None:
        middle = self._changes[len(self._changes) // 2].revision
        keep_from = bisect_right(self._changes, middle, key=_revision_of)
        self._changes = self._changes[keep_from:]
        self.size_bytes = sum(len(change.kv_bytes) for change in self._changes)
        self.first_revision = middle + 1
