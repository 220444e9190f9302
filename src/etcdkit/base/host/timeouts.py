"""The longest wait that sockets and locks accept on all systems. Longer ones raise OverflowError, or wrap around."""

from typing import Final

# 23 days: poll(2) takes milliseconds in 31 bits.
WAIT_SECONDS_MAX: Final = 2_000_000.0


def system_timeout(seconds: float | None) -> float | None:
    """Return the timeout for one blocking call. None is no limit."""
    if seconds is None or 0.0 <= seconds <= WAIT_SECONDS_MAX:
        return seconds
    return min(max(seconds, 0.0), WAIT_SECONDS_MAX)
