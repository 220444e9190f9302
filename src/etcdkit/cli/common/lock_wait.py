"""Waits for a database that a member may still have open: offline tools start when it is closed."""

from __future__ import annotations

import fcntl
import os
import time
from collections.abc import Callable
from typing import Final

# Only a wait that the user would notice is reported.
PATIENCE_SECONDS: Final = 1.0
POLL_SECONDS: Final = 0.05


def wait_unlocked(path: str, *, on_wait: Callable[[], None]) -> None:
    """Return when no process holds the lock of the file; call `on_wait` if that takes longer. Raise OSError."""
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            except BlockingIOError:
                time.sleep(POLL_SECONDS)
        on_wait()
        fcntl.flock(descriptor, fcntl.LOCK_EX)
    finally:
        os.close(descriptor)
