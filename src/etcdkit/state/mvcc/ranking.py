"""A merge sort in slices: each slice of items is sorted at once, and the sorted runs are merged in steps.

Rules
  * Items with equal ranks keep the order in which they were added, also in a descending sort.
  * Each run is more than twice as long as the next. None exceeds the limit, so all have less than twice the limit.
  * A rank is an integer or a value. To compare or free a value takes time by its size, which counts for the slice.
"""

from typing import Any, Final

from etcdkit.state.mvcc.answer import SLICE_BYTES, Steps

# To move an item to the next run takes far less time than to read one.
MOVES_PER_KV: Final = 4


class _Run:
    """Items in the order of the response."""

    __slots__ = ("items", "ranks")

    def __init__(self, items: list[bytes], ranks: list[Any]) -> None:
        self.items = items
        self.ranks = ranks


class Ranking:
    """The first `limit` items by their ranks; all if that is 0."""

    def __init__(self, limit: int, is_descending: bool) -> None:
        self._limit = limit
        self._is_descending = is_descending
        self._runs: list[_Run] = []
        self._work_bytes = 0  # in this slice

    def add(self, items: list[bytes], ranks: list[Any]) -> None:
        """Add at most a slice of items. `merge_steps` should follow."""
        order = sorted(range(len(items)), key=ranks.__getitem__, reverse=self._is_descending)
        if 0 < self._limit < len(order):
            del order[self._limit :]
        self._runs.append(_Run([items[at] for at in order], [ranks[at] for at in order]))

    def merge_steps(self, slice_kvs: int) -> Steps[None]:
        """Merge the runs of similar length."""
        runs = self._runs
        while len(runs) > 1 and len(runs[-2].items) <= 2 * len(runs[-1].items):
            yield from self._merge_last_steps(slice_kvs)

    def take_steps(self, slice_kvs: int) -> Steps[list[bytes]]:
        """Return the selection, its last item first."""
        while len(self._runs) > 1:
            yield from self._merge_last_steps(slice_kvs)
        if not self._runs:
            return []
        run = self._runs.pop()
        while run.ranks:  # to free them all at once would be a pause
            if self._is_slice_full(run.ranks.pop(), slice_kvs):
                yield
        run.items.reverse()
        return run.items

    def _merge_last_steps(self, slice_kvs: int) -> Steps[None]:
        """Merge the last two runs. It works from their ends, where lists shrink cheaply."""
        later, earlier = self._runs.pop(), self._runs.pop()
        merged = _Run([], [])
        while not self._move_some(earlier, later, merged, slice_kvs):
            yield
        merged.items.reverse()
        merged.ranks.reverse()
        self._runs.append(merged)

    def _move_some(self, earlier: _Run, later: _Run, merged: _Run, slice_kvs: int) -> bool:
        """Move items until the slice is full; return whether all are moved."""
        for left in range(len(earlier.items) + len(later.items), 0, -1):
            run = earlier if self._ends_behind(earlier.ranks, later.ranks) else later
            item, rank = run.items.pop(), run.ranks.pop()
            if not self._limit or left <= self._limit:
                merged.items.append(item)
                merged.ranks.append(rank)
            if self._is_slice_full(rank, slice_kvs):
                return False
        return True

    def _ends_behind(self, earlier: list[Any], later: list[Any]) -> bool:
        """Return whether the last item of both runs is in the `earlier` one."""
        if not earlier or not later:
            return not later
        return bool(earlier[-1] < later[-1] if self._is_descending else earlier[-1] > later[-1])

    def _is_slice_full(self, rank: Any, slice_kvs: int) -> bool:
        """Count the work on one item, and return whether it is time to yield. Then the next slice begins."""
        self._work_bytes += SLICE_BYTES // (MOVES_PER_KV * slice_kvs) + (len(rank) if isinstance(rank, bytes) else 0)
        if self._work_bytes <= SLICE_BYTES:
            return False
        self._work_bytes = 0
        return True
