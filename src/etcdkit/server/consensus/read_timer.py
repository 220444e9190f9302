"""Notices that a read of the leader is late. Raft asks only the fastest members to confirm it, and has no clock.

If no read is confirmed for a few of the usual round trips, all members are asked. So a member that hangs or has become
slow delays the reads of one moment, and later reads do not ask it. Safety does not depend on this timer.
"""

import asyncio
from collections.abc import Callable
from typing import Final

ROUND_TRIPS_MAX: Final = 3
# Timers have a resolution of 1 ms, and a member that is only busy should not count as late.
LATE_SECONDS_MIN: Final = 0.002
# The weight of one round trip in the mean, as in TCP (RFC 6298).
WEIGHT: Final = 0.125


class ReadTimer:
    """Measures one wait at a time."""

    def __init__(self, loop: asyncio.AbstractEventLoop, on_late: Callable[[], None]) -> None:
        self._loop = loop
        self._on_late = on_late
        self._round_trip_seconds = 0.0
        self._began = 0.0
        self._timer: asyncio.TimerHandle | None = None  # stays set after it has fired, until `stop`

    def start(self) -> None:
        """A read waits for its confirmation."""
        if self._timer is None:
            self._began = self._loop.time()
            self._timer = self._loop.call_later(self._late_seconds(), self._on_late)

    def stop(self) -> None:
        """A read was confirmed."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            # With a limit, so that one outage does not make the next reads patient.
            seconds = min(self._loop.time() - self._began, 2 * self._late_seconds())
            self._round_trip_seconds += WEIGHT * (seconds - self._round_trip_seconds)

    def _late_seconds(self) -> float:
        return max(LATE_SECONDS_MIN, ROUND_TRIPS_MAX * self._round_trip_seconds)
