# Generated from client/aio/turns.py by tools/generate_sync_client.py. Do not edit.
"""A mutex inside one process, for the threads and event loops that share an object."""

import threading

from etcdkit.client.sync.runtime import Flag
from etcdkit.client.sync.scope import Scope


class Turns:
    """One caller at a time, in the order of arrival. Any caller may end the turn."""

    def __init__(self) -> None:
        self._guard = threading.RLock()  # never held while waiting; reentrant for signal handlers
        self._queue: dict[object, Flag | None] = {}  # the first one has the turn; None: it did not have to wait

    def take(self, seconds: float | None, ticket: object, scope: Scope | None = None) -> bool:
        """Wait at most that long for the turn (None: no limit); return whether the caller has it.

        Raise Closed if the client of `scope` is closed meanwhile.
        """
        with self._guard:
            own = self._queue[ticket] = Flag() if self._queue else None
            if own is None or len(self._queue) == 1:  # a signal handler may have ended the other turn just now
                return True
        has_turn = False
        try:
            has_turn = own.wait_for(seconds) if scope is None else scope.wait_for(own, seconds)
        finally:
            if not has_turn:
                self.leave(ticket)
        return has_turn

    def leave(self, ticket: object) -> None:
        """End the turn or the wait of a ticket. Idempotent: an interrupted caller need not know how far it came."""
        with self._guard:
            self._queue.pop(ticket, None)
            for first in self._queue.values():  # with `next`, a signal handler could change the queue in between
                if first is not None:
                    first.set()
                break
