"""A compaction waits for watchers that are behind: long enough, and not for ever. Time passes only at ticks.

Rules
  * A watch loses its history only if its client has not read for 2 s, or its stream was behind for 60 s.
  * The wait ends after 2 s in which only such clients are behind, and after 60 s for each stream.
  * A wait for memory does not count, unless the client is slow, or the store nears its quota.
"""

from collections import defaultdict
from dataclasses import dataclass
from typing import Final

CLIENT_SECONDS: Final = 2.0
STREAM_SECONDS: Final = 60.0
# For sums of floats.
ROUNDING_SECONDS: Final = 1e-6
# The store may notice a compaction at one tick, and start its clock at the next.
UNCOUNTED_TICKS: Final = 2


@dataclass(slots=True, eq=False)
class Lag:
    """Why a stream is behind, and for how long it has been."""

    waits_for_client: bool = False
    waits_for_memory: bool = False
    has_slow_client: bool = False
    client_seconds: float = 0.0
    all_seconds: float = 0.0
    counted_seconds: float = 0.0
    was_unexcused: bool = False  # at some tick, so all of its time may have counted
    was_restored: bool = False  # a snapshot has replaced the history

    def add(self, seconds: float, is_quota_near: bool) -> None:
        self.all_seconds += seconds
        self.client_seconds += seconds * self.waits_for_client
        self.counted_seconds += seconds * (not self.waits_for_memory)
        self.was_unexcused = self.was_unexcused or self.has_slow_client or is_quota_near

    def end(self) -> None:
        self.client_seconds = self.all_seconds = self.counted_seconds = 0.0
        self.was_unexcused = self.was_restored = False

    @property
    def may_lose_history(self) -> bool:
        seconds = self.all_seconds if self.was_unexcused else self.counted_seconds
        is_overdue = max(self.client_seconds - CLIENT_SECONDS, seconds - STREAM_SECONDS) > -ROUNDING_SECONDS
        return is_overdue or self.was_restored


class HeldCompaction:
    """One wait: it lasts while the store keeps the compacted history from `revision` on."""

    def __init__(self, revision: int) -> None:
        self.revision = revision
        self._ticks = 0
        self._seconds = self._client_seconds = 0.0
        self._memory_seconds: defaultdict[Lag, float] = defaultdict(float)

    def add(self, seconds: float, behind: list[Lag]) -> None:
        self._ticks += 1
        if self._ticks > UNCOUNTED_TICKS:
            self._seconds += seconds
            self._client_seconds += seconds * all(lag.waits_for_client for lag in behind)
            for lag in behind:
                self._memory_seconds[lag] += seconds * lag.waits_for_memory

    def is_overdue(self, behind: list[Lag], is_quota_near: bool) -> bool:
        excused = [0.0 if lag.has_slow_client or is_quota_near else self._memory_seconds[lag] for lag in behind]
        seconds = self._seconds - max(excused, default=0.0)
        return max(self._client_seconds - CLIENT_SECONDS, seconds - STREAM_SECONDS) > ROUNDING_SECONDS
