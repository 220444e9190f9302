"""The interface for random numbers: code gets its source as a parameter, so tests and the simulator can seed it."""

from typing import Protocol


class Random(Protocol):
    """Random numbers for a part of the server; seeded in tests."""

    def randrange(self, stop: int, /) -> int:
        """Return an integer of [0, stop)."""
