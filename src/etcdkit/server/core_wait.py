"""Core wait: how long the event loop's thread was ready to run while the system gave its cores to other threads.

Linux counts that time for each thread. To read it before each piece of work would cost a system call in every turn. So
it is sampled with each heartbeat, and a wait is counted from the last sample before the work.
"""

import os
from collections import deque
from collections.abc import Callable
from typing import Final

# A pause is reported before the second heartbeat after it.
SAMPLES_MAX: Final = 3


def read_waited_seconds() -> float | None:
    """Return how long the calling thread has waited for a core in all; None if the system does not tell."""
    try:
        # Without a file object, which would cost more than the system calls.
        descriptor = os.open("/proc/thread-self/schedstat", os.O_RDONLY)
        try:
            return int(os.read(descriptor, 128).split()[1]) / 1e9
        finally:
            os.close(descriptor)
    except OSError, IndexError, ValueError:
        return None


class CoreWait:
    """Samples of one thread's wait. Use it on that thread only."""

    def __init__(self, clock: Callable[[], float], read: Callable[[], float | None]) -> None:
        self._clock = clock
        self._read = read
        self._samples: deque[tuple[float, float]] = deque(maxlen=SAMPLES_MAX)  # (when, waited seconds), oldest first

    def sample(self) -> None:
        waited = self._read()
        if waited is not None:
            self._samples.append((self._clock(), waited))

    def seconds_within(self, seconds: float) -> float:
        """Return the wait within the last `seconds`, and up to a heartbeat before them; 0 if it is not known."""
        waited = self._read()
        if waited is None or not self._samples:
            return 0.0
        began = self._clock() - seconds
        earlier = [before for when, before in self._samples if when <= began]
        return waited - (earlier[-1] if earlier else self._samples[0][1])
