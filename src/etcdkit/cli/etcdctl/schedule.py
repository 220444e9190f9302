"""Schedules of a load: say when its next request starts. They know neither clock nor client."""

from typing import Protocol


class LoadSchedule(Protocol):
    def next_start(self, now: float) -> float | None:
        """Return the time of the next start, which may have passed, or None after the last one. Seconds."""


class Count(LoadSchedule):
    """A number of requests, as fast as they are answered."""

    def __init__(self, requests: int) -> None:
        self._left = requests

    def next_start(self, now: float) -> float | None:
        if not self._left:
            return None
        self._left -= 1
        return now


class Pace(LoadSchedule):
    """Requests at a steady rate, for so many seconds from the first call on.

    After a delay, up to `late_max` requests are made up for; the others are left out, and the rate is lower.
    """

    def __init__(self, *, per_second: float, seconds: float, late_max: int) -> None:
        self._interval = 1 / per_second
        self._seconds = seconds
        self._late_seconds_max = late_max / per_second
        self._until = 0.0
        self._next = 0.0

    def next_start(self, now: float) -> float | None:
        if not self._until:
            # Half an interval less, so that rounding cannot add a request at the very end.
            self._next, self._until = now, now + self._seconds - self._interval / 2
        start = max(self._next, now - self._late_seconds_max)
        if start >= self._until:
            return None
        self._next = start + self._interval
        return start
