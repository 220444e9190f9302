"""Limits how often a repeated message is written."""

from math import inf


class Throttle:
    """Allows a message at once, and then at most once in `seconds`. Each `key` has its own interval."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._next_at: dict[str, float] = {}

    def allow(self, now: float, key: str = "", *, is_new: bool = False) -> bool:
        """Return whether to write the message, and if so, begin its next interval. A new one is always allowed."""
        if now < self._next_at.get(key, -inf) and not is_new:
            return False
        self._next_at[key] = now + self._seconds
        return True
