"""Reads older changes and previous values for watchers, and avoids loading a value twice.

Recent changes come from the backlog, others from the store. The last read from the store is kept until the next tick:
a watcher needs several steps for it, and its values are the previous values of its later changes.

A read is limited in bytes, because upstream's 1,000 revisions can hold 1.5 GB. Previous values have limits of their
own, because a deletion of a few bytes can have a large one. A revision is never split, even for a watcher that accepts
fragments.

Previous values lie anywhere in the file, so each may cost several disk reads. To wait for them slows the writers, and
so watchers keep up. But on a saturated disk, a batch takes seconds, and heartbeats stop. So a step has a time limit.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable
from operator import attrgetter
from typing import Final

from etcdkit.state.mvcc.change import Change
from etcdkit.state.watch.backlog import Backlog
from etcdkit.state.watch.change_list import cut_at_revision
from etcdkit.state.watch.event import ChangeSource

# Upstream's number for one round.
READ_REVISIONS_MAX: Final = 1000
READ_CHANGES_MAX: Final = 1000
# One read ends here, after a whole revision. With less, watchers at different revisions rarely share a read.
READ_BYTES_MAX: Final = 4 << 20
# Of a step that reads from the disk: a fifth of the default election timeout.
COLD_STEP_SECONDS_MAX: Final = 0.2

_revision_of = attrgetter("revision")


class HistoryReader:
    """Implements `PreviousValues`."""

    def __init__(self, source: ChangeSource, backlog: Backlog, stopwatch: Callable[[], float]) -> None:
        self._source = source
        self._backlog = backlog
        self._stopwatch = stopwatch
        self._step_began = 0.0
        self._disk_reads_before_step = 0
        self._first = self._end = 0
        self._kept: list[Change] = []  # Invariant: all changes of the revisions [_first, _end).
        self._kept_by_key: dict[bytes, list[Change]] = {}  # empty until it is needed

    def read(self, first: int, newest: int) -> tuple[list[Change], int]:
        """Return changes from `first` on, and the last revision that they cover: at most `newest`.

        `first` must not be a large revision.
        """
        last = min(first + READ_REVISIONS_MAX - 1, newest)
        if self._backlog.holds(first):
            changes = self._backlog.read(first, last)
            stop = cut_at_revision(changes, 0, READ_BYTES_MAX) if changes else 0
            return changes[:stop], changes[stop].revision - 1 if stop < len(changes) else last
        if not self._first <= first <= self._end:
            self.forget()
            self._first = self._end = first
        rest = self._kept[bisect_left(self._kept, first, key=_revision_of) :]
        count = READ_CHANGES_MAX - len(rest)
        size = READ_BYTES_MAX - sum([len(change.kv_bytes) for change in rest])
        is_short = 2 * count > READ_CHANGES_MAX and 2 * size > READ_BYTES_MAX
        if is_short and self._end <= last and (self._end == first or not self._source.is_large_revision(self._end)):
            self._first, self._kept, self._kept_by_key = first, rest, {}
            found, self._end = self._source.changes_between(self._end, last + 1, count, size)
            rest.extend(found)
        return rest, self._end - 1

    @property
    def disk_reads(self) -> int:
        return self._source.disk_reads

    def begin_step(self) -> None:
        self._step_began, self._disk_reads_before_step = self._stopwatch(), self.disk_reads

    @property
    def is_step_overdue(self) -> bool:
        is_long = self._stopwatch() - self._step_began >= COLD_STEP_SECONDS_MAX
        return is_long and self.disk_reads != self._disk_reads_before_step

    def get_kv_at(self, key: bytes, revision: int) -> bytes | None:
        change = self._find_kept(key, revision) if self._first <= revision < self._end else None
        if change is not None and revision >= self._source.oldest_watchable:
            return None if change.is_delete else change.kv_bytes
        return self._source.get_kv_at(key, revision)

    def forget(self) -> None:
        self._first = self._end = 0
        self._kept = []
        self._kept_by_key = {}

    def _find_kept(self, key: bytes, revision: int) -> Change | None:
        """Return the last change of `key` up to `revision`."""
        if not self._kept_by_key:
            for change in self._kept:
                self._kept_by_key.setdefault(change.key, []).append(change)
        changes = self._kept_by_key.get(key)
        if changes is None or changes[0].revision > revision:
            return None
        return changes[bisect_right(changes, revision, key=_revision_of) - 1]
