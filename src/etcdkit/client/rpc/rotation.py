"""The order in which a client uses its endpoints: in turn, and one that failed only after a while.

Without this a member that hangs would cost one call of every round.
"""

from __future__ import annotations

from math import inf
from typing import Final, NamedTuple

# How long an endpoint is avoided after its first failure; the time doubles with each further one.
AVOID_SECONDS_FIRST: Final = 5.0
AVOID_SECONDS_MAX: Final = 60.0


class Setback(NamedTuple):
    """The last failure of an endpoint that has not answered since."""

    failed_at: float
    avoided_until: float


# By the place of the endpoint. Threads share it without a lock: a lost update only changes a preference.
Setbacks = dict[int, Setback]


class Rotation:
    """The turns of `count` endpoints. Times are those of `time.monotonic`."""

    __slots__ = ("_count", "_failures", "_setbacks", "_turn")

    def __init__(self, count: int, setbacks: Setbacks | None = None) -> None:
        self._setbacks = {} if setbacks is None else setbacks
        self._failures = [0] * count  # not shared: one restart fails all threads, and must count once
        self._count = count
        self._turn = 0

    def next(self, now: float) -> int:
        """Return the place of the endpoint to use."""
        at = self._turn
        if at in self._setbacks:
            at = self.order(at, now)[0]
        self._turn = (at + 1) % self._count
        return at

    def order(self, first: int, now: float) -> list[int]:
        """Return all places: those that are not avoided in turn from `first`, then the others as they last failed."""
        avoided = {at: each.failed_at for at, each in self._setbacks.copy().items() if each.avoided_until > now}
        in_turn = [(first + step) % self._count for step in range(self._count)]
        return sorted(in_turn, key=lambda at: avoided.get(at, -inf))

    def note_failure(self, at: int, now: float) -> None:
        seconds = min(AVOID_SECONDS_FIRST * 2 ** min(self._failures[at], 10), AVOID_SECONDS_MAX)
        self._failures[at] += 1
        last = self._setbacks.get(at, Setback(now, now))
        self._setbacks[at] = Setback(now, max(now + seconds, last.avoided_until))

    def note_success(self, at: int) -> None:
        self._failures[at] = 0
        self._setbacks.pop(at, None)
