# Generated from client/aio/turns.py by tools/generate_sync_client.py. Do not edit.
"""A mutex inside one process, for the threads and event loops that share an object."""

from __future__ import annotations

import threading
from collections import deque

from etcdkit.client.sync.runtime import Flag


class Turns:
    """One caller at a time, in the order of arrival. Any caller may end the turn."""

    def __init__(self) -> None:
        self._guard = threading.Lock()  # never held while waiting
        self._is_taken = False
        self._waiting: deque[Flag] = deque()  # Invariant: empty unless the turn is taken.

    def take(self, seconds: float | None) -> bool:
        """Wait at most that long for the turn (None: no limit); return whether the caller has it."""
        with self._guard:
            if not self._is_taken:
                self._is_taken = True
                return True
            own = Flag()
            self._waiting.append(own)
        has_turn = False
        try:
            has_turn = own.wait_for(seconds)
        finally:
            if not has_turn:
                self._leave(own)
        return has_turn

    def give(self) -> None:
        """End the turn."""
        with self._guard:
            if self._waiting:
                self._waiting.popleft().set()
            else:
                self._is_taken = False

    def _leave(self, own: Flag) -> None:
        with self._guard:
            if not own.is_set():
                self._waiting.remove(own)
                return
        self.give()  # the turn came in the last moment
