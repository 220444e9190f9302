"""The clock by which leases expire: a monotonic clock that leaves out the time during which the event loop was blocked.

While a disk hangs, the event loop is blocked, and renewals wait in the sockets. If that time counted, leases would
expire although they are being granted or renewed. A lease may live longer than promised, not shorter.
Nor can a lease be renewed while one entry is applied in many slices, so that time is left out in the same way.
"""

from collections.abc import Callable
from typing import Final

# The most that this clock advances between two calls, or during one entry. A leader that has leases calls it ten
# times a second.
STEP_SECONDS_MAX: Final = 0.25


class LeaseClock:
    """Call it for the time in seconds; it never goes back."""

    def __init__(self, clock: Callable[[], float], unfinished_index: Callable[[], int] = lambda: 0) -> None:
        """`unfinished_index` returns the index of the entry that is applied in slices now, or 0."""
        self._unfinished_index = unfinished_index
        self._index = 0  # what it returned last
        self._limit = 0.0  # the clock does not pass this time during that entry
        self._clock = clock
        self._looked_at = clock()
        self._now = self._looked_at
        self.is_paused = False  # set while renewals are stalled for another reason

    def __call__(self) -> float:
        looked_at = self._clock()
        index = self._unfinished_index()
        if not index or index != self._index:
            self._index, self._limit = index, self._now + STEP_SECONDS_MAX
        if not self.is_paused:
            self._now = min(self._now + (looked_at - self._looked_at), self._limit)
        self._looked_at = looked_at
        return self._now
