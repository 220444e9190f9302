"""Waits for a database that a member may still have open: offline tools start when it is closed."""

import fcntl
import os
import time
from collections.abc import Callable
from math import inf
from typing import Final

# Only a wait that the user would notice is reported.
PATIENCE_SECONDS: Final = 1.0
POLL_SECONDS: Final = 0.05


def wait_unlocked(path: str, *, on_wait: Callable[[], None], seconds_max: float = inf) -> None:
    """Return when no process holds the lock of the file; call `on_wait` if that takes longer.

    Raise TimeoutError after `seconds_max`, and OSError.
    """
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        if _poll(descriptor, min(PATIENCE_SECONDS, seconds_max)):
            return
        if seconds_max > PATIENCE_SECONDS:
            on_wait()
            if _poll(descriptor, seconds_max - PATIENCE_SECONDS):
                return
        raise TimeoutError(f"timeout: {path} is locked by a running member")
    finally:
        os.close(descriptor)


def _poll(descriptor: int, seconds: float) -> bool:
    """Return whether the lock was free within that time."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
        except BlockingIOError:
            if time.monotonic() >= deadline:
                return False
            time.sleep(POLL_SECONDS)
