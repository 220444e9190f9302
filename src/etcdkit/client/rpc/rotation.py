"""The order in which a client uses its endpoints: in turn, and one that failed only after a while.

Without this a member that hangs would cost one call of every round.

A cancelled call is no failure. But a caller may use cancellation as its timeout, and must not stay on a member that
hangs. So what counts is the silence: how long cancelled calls have waited since the member's last answer.
"""

# Annotations are not postponed here: NamedTuple would compile each one, at every start of etcdctl.
from math import inf
from typing import Final, NamedTuple

# How long an endpoint is avoided after its first failure; the time doubles with each further one.
AVOID_SECONDS_FIRST: Final = 5.0
AVOID_SECONDS_MAX: Final = 60.0
# After this silence, other endpoints are preferred, but never one that has failed or was silent for longer.
SILENCE_SECONDS_MIN: Final = 0.02
# This silence counts as a timeout.
SILENCE_SECONDS_MAX: Final = 1.0


class Setback(NamedTuple):
    """What has happened since the last answer of an endpoint."""

    failed_at: float = -inf
    avoided_until: float = -inf
    silence_seconds: float = 0.0
    cancelled_at: float = -inf
    avoid_seconds: float = 0.0  # for its silence, from `cancelled_at`

    def rank(self, now: float) -> tuple[float, float]:
        """The endpoint with the lowest rank is preferred."""
        is_silent = now < self.cancelled_at + self.avoid_seconds
        return (self.failed_at if now < self.avoided_until else -inf), (self.silence_seconds if is_silent else 0.0)


# By the place of the endpoint. Threads share it without a lock: a lost update only changes a preference.
type Setbacks = dict[int, Setback]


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

    def turn_to(self, at: int) -> None:
        self._turn = at % self._count

    def order(self, first: int, now: float) -> list[int]:
        """Return all places: those that are not avoided in turn from `first`, then the others as they last failed."""
        in_turn = [(first + step) % self._count for step in range(self._count)]
        return sorted(in_turn, key=lambda at: self._setbacks.get(at, Setback()).rank(now))

    def note_failure(self, at: int, now: float) -> None:
        seconds = min(AVOID_SECONDS_FIRST * 2 ** min(self._failures[at], 10), AVOID_SECONDS_MAX)
        self._failures[at] += 1
        last = self._setbacks.get(at, Setback())
        self._setbacks[at] = last._replace(failed_at=now, avoided_until=max(now + seconds, last.avoided_until))

    def note_cancelled(self, at: int, began_at: float, now: float) -> None:
        last = self._setbacks.get(at, Setback())
        seconds = last.silence_seconds + now - max(began_at, last.cancelled_at)  # concurrent waits count once
        avoid_seconds = last.avoid_seconds
        if seconds >= SILENCE_SECONDS_MIN and now >= last.cancelled_at + avoid_seconds:  # it has had a new chance
            avoid_seconds = min(2 * avoid_seconds or AVOID_SECONDS_FIRST, AVOID_SECONDS_MAX)
        self._setbacks[at] = last._replace(silence_seconds=seconds, cancelled_at=now, avoid_seconds=avoid_seconds)
        if seconds >= SILENCE_SECONDS_MAX:
            self.note_failure(at, now)

    def note_success(self, at: int) -> None:
        self._failures[at] = 0
        self._setbacks.pop(at, None)
