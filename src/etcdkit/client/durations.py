"""Checks the durations that callers pass, and converts them to seconds."""

from __future__ import annotations

from datetime import timedelta
from typing import TypeAlias

# A number is seconds.
Duration: TypeAlias = float | timedelta
# The cluster counts the time of a lease in whole seconds.
Ttl: TypeAlias = int | timedelta


def to_seconds(duration: Duration, what: str) -> float:
    """Raise TypeError or ValueError unless it is a duration of zero or more. `what` names the argument."""
    if isinstance(duration, timedelta):
        duration = duration.total_seconds()
    elif isinstance(duration, bool) or not hasattr(duration, "__float__"):
        raise TypeError(f"{what} must be a number of seconds or a timedelta, not {type(duration).__name__}")
    if not duration >= 0:  # also true for NaN
        raise ValueError(f"{what} must be zero seconds or more, not {duration}")
    return float(duration)
