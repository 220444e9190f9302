"""Checks the durations that callers pass, and converts them to seconds."""

from datetime import timedelta
from math import ceil
from typing import overload

from etcdkit.client.rpc.method import USE_DEFAULT, RpcTimeout
from etcdkit.client.space import to_number

# A number is seconds.
type Duration = float | timedelta
# None is no limit. If it is left out, the client's timeout applies.
type CallTimeout = Duration | None | USE_DEFAULT
# The cluster counts the time of a lease in whole seconds.
type Ttl = int | timedelta


def to_seconds(duration: Duration, what: str) -> float:
    """Raise TypeError or ValueError unless it is a duration of zero or more. `what` names the argument."""
    if isinstance(duration, timedelta):
        duration = duration.total_seconds()
    elif isinstance(duration, bool) or not hasattr(duration, "__float__"):
        raise TypeError(f"{what} must be a number of seconds or a timedelta, not {type(duration).__name__}")
    if not duration >= 0:  # also true for NaN
        raise ValueError(f"{what} must be zero seconds or more, not {duration}")
    return float(duration)


@overload
def to_timeout(timeout: Duration | None) -> float | None: ...
@overload
def to_timeout(timeout: CallTimeout) -> RpcTimeout: ...
def to_timeout(timeout: CallTimeout) -> RpcTimeout:
    """None is no limit. A negative timeout is no error, because callers compute it from a deadline."""
    if timeout is None or timeout is USE_DEFAULT:
        return timeout
    if isinstance(timeout, timedelta):
        return max(timeout.total_seconds(), 0.0)
    if not hasattr(timeout, "__float__"):
        raise TypeError(f"timeout must be a number of seconds, a timedelta or None, not {type(timeout).__name__}")
    return timeout


def to_ttl(ttl: Ttl) -> int:
    """A timedelta is rounded up, so that a lease never ends earlier than its holder has asked."""
    if isinstance(ttl, timedelta):
        return ceil(to_seconds(ttl, "ttl"))
    if ttl is None:
        raise TypeError("ttl must be a number of seconds, not None: no lease is endless")
    return to_number(ttl, "ttl")
