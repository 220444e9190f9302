"""Converts between a time limit in seconds and a time of `time.monotonic`. None is no limit."""

from time import monotonic


def deadline_after(seconds: float | None) -> float | None:
    return None if seconds is None else monotonic() + seconds


def seconds_until(deadline: float | None) -> float | None:
    return None if deadline is None else max(deadline - monotonic(), 0.0)


def wait_seconds(blocking: bool, timeout: float | None, default: float | None) -> float | None:
    """Return how long `acquire` waits, with the arguments of Python's own locks. None: no limit."""
    is_given = timeout is not None and timeout != -1
    if not blocking:
        if is_given:
            raise ValueError("a call that does not block takes no timeout")
        return 0.0
    if timeout is not None and is_given and timeout < 0:
        raise ValueError(f"timeout is a number of seconds, not {timeout}")
    return timeout if is_given else default
