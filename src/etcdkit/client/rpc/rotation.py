"""The order in which a client uses its endpoints: in turn, and one that failed only after a while.

Without this a member that hangs would cost one call of every round.
"""

from __future__ import annotations

from typing import Final

# How long an endpoint is avoided after its first failure; the time doubles with each further one.
AVOID_SECONDS_FIRST: Final = 5.0
AVOID_SECONDS_MAX: Final = 60.0


class Rotation:
    """The turns of `count` endpoints. Times are those of `time.monotonic`."""

    __slots__ = ("_avoided_until", "_count", "_failures", "_turn")

    def __init__(self, count: int) -> None:
        self._avoided_until = [0.0] * count
        self._failures = [0] * count
        self._count = count
        self._turn = 0

    def next(self, now: float) -> int:
        """Return the place of the endpoint to use. If all are avoided: the one whose time ends first."""
        at = self._turn
        if self._avoided_until[at] > now:
            at = self.order(at, now)[0]
        self._turn = (at + 1) % self._count
        return at

    def order(self, first: int, now: float) -> list[int]:
        """Return all places: those that are not avoided in turn from `first`, then the others as their times end."""
        in_turn = [(first + step) % self._count for step in range(self._count)]
        return sorted(in_turn, key=lambda at: max(self._avoided_until[at], now))

    def note_failure(self, at: int, now: float) -> None:
        seconds = min(AVOID_SECONDS_FIRST * 2 ** min(self._failures[at], 10), AVOID_SECONDS_MAX)
        self._failures[at] += 1
        self._avoided_until[at] = now + seconds

    def note_success(self, at: int) -> None:
        if self._failures[at]:
            self._failures[at] = 0
            self._avoided_until[at] = 0.0
