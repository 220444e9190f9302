"""Lets other threads run while the event loop is busy.

A busy loop never blocks. It releases the GIL for each poll, but takes it back before a waiting thread wakes up, and
each release restarts that thread's switch interval. A WAL sync on the disk thread then waits for tens of milliseconds.
"""

from time import sleep
from typing import Final

# Long enough for another thread to wake up. Linux adds 50 us of timer slack.
YIELD_SECONDS: Final = 10e-6


def yield_to_threads() -> None:
    """Release the GIL for long enough that a waiting thread can take it."""
    sleep(YIELD_SECONDS)
