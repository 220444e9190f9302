"""Decides whether a small write is synced inline, on the event loop, or on the disk thread.

An inline sync needs no thread switches, which take longer than the sync itself if the disk is fast; but it blocks the
event loop. So after slow inline syncs the disk thread gets the next writes, and then inline syncs are tried again.

A slow sync may also mean a busy machine: the disk was fast, but the process had to wait for a CPU core. Then the thread
is worse, because its two wake-ups wait for a core as well. This shows in the thread's overhead (its total time without
the sync), so the limit for inline syncs grows by that overhead.

A stall is a sync that alone is a pause for all clients. Stalls come in series, while another program writes much: after
one, the thread gets all writes until the disk has been calm for a while.
"""

from typing import Final

from etcdkit.server.pauses import PAUSE_SECONDS

# Slower inline syncs delay all requests too much.
SYNC_SECONDS_MAX: Final = 0.001
PENALTY_WRITES: Final = 64
# A moving average over about so many syncs: a single slow one means nothing (another process may have had the core).
SMOOTHING: Final = 8
# One sync counts for at most so many times the limit.
COUNTED_MAX: Final = 2.0
# About a second of one client's puts.
CALM_WRITES: Final = 2000


class InlineSync:
    """Decides by the duration of the last syncs."""

    def __init__(self) -> None:
        self._seconds = 0.0  # of an inline sync, moving average
        self._overhead_seconds = 0.0  # of the thread, moving average
        self._penalty = 0  # so many next writes go to the thread
        self._writes_until_calm = 0  # the same after a stall

    @property
    def is_allowed(self) -> bool:
        return self._penalty == 0 and self._writes_until_calm == 0

    def note_inline(self, seconds: float) -> None:
        """Record the duration of a sync on the event loop."""
        limit = self._limit()
        self._seconds += (min(seconds, COUNTED_MAX * limit) - self._seconds) / SMOOTHING
        if self._seconds > limit:
            self._penalty = PENALTY_WRITES
        if seconds >= PAUSE_SECONDS:
            self._writes_until_calm = CALM_WRITES

    def note_thread(self, total_seconds: float, sync_seconds: float) -> None:
        """Record a write on the disk thread: `total_seconds` from submit to result, `sync_seconds` of that on disk."""
        self._overhead_seconds += (total_seconds - sync_seconds - self._overhead_seconds) / SMOOTHING
        self._writes_until_calm = CALM_WRITES if sync_seconds >= PAUSE_SECONDS else max(0, self._writes_until_calm - 1)
        if self._penalty:
            self._penalty -= 1
            if self._seconds <= self._limit():
                self._penalty = 0
            if not self._penalty:
                self._seconds = 0.0

    def _limit(self) -> float:
        return SYNC_SECONDS_MAX + self._overhead_seconds
