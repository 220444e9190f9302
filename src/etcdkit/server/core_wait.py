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


class ThreadWait:
    """The system's count for the thread that reads it first. Its file stays open: to open it costs most of a sample."""

    def __init__(self, path: str = "/proc/thread-self/schedstat") -> None:
        """Without a `path`, the wait is never known."""
        self._path = path
        self._descriptor: int | None = None

    def read_seconds(self) -> float | None:
        """Return how long the thread has waited for a core in all; None if the system does not tell."""
        if not self._path:
            return None
        try:
            if self._descriptor is None:
                self._descriptor = os.open(self._path, os.O_RDONLY)
            return int(os.pread(self._descriptor, 128, 0).split()[1]) / 1e9
        except OSError, IndexError, ValueError:
            return None

    def close(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)
        self._path, self._descriptor = "", None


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
