"""Paused streams: one queue for each crowded connection decides which of its streams may write next.

A connection is crowded while more unsent data is queued on it than allowed. It may have thousands of streams, of Watch
and RangeStream, and each message that is made for one of them takes memory.

Rules
  * A stream that finds no room pauses: it makes no messages, and joins the end of its connection's queue.
  * A timer offers the streams their turn, the longest waiting one first. One that still finds no room goes to the end.
  * The work of one round is limited, so that other clients do not wait for it.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Final, Protocol

# The interval of the rounds: no event tells that a connection has room again.
ROUND_SECONDS: Final = 0.003
# In one round, so many streams of a connection are asked, and they may do so much work (see `Resume`).
LOOKS_MAX: Final = 300
WORK_MAX: Final = 30

# Lets a stream write if it has room. Returns its work, 1 for messages that were made already; 0 if it stays paused.
Resume = Callable[[], int]


class Scheduler(Protocol):
    """The event loop's methods that streams need."""

    def call_soon(self, callback: Callable[[], None], /) -> object: ...

    def call_later(self, seconds: float, callback: Callable[[], None], /) -> object: ...


class PausedStreams:
    """The paused streams of one member."""

    def __init__(self, loop: Scheduler) -> None:
        self._loop = loop
        self._queues: dict[object, OrderedDict[Resume, None]] = {}  # by connection. Invariant: none is empty.
        self._is_round_due = False

    def has_any(self, connection: object) -> bool:
        return connection in self._queues

    def add(self, connection: object, resume: Resume) -> None:
        """Call `resume` in the next rounds, until it returns more than 0."""
        self._queues.setdefault(connection, OrderedDict())[resume] = None
        if not self._is_round_due:
            self._is_round_due = True
            self._loop.call_later(ROUND_SECONDS, self._run_round)

    def discard(self, connection: object, resume: Resume) -> None:
        """Forget a stream, if it is paused."""
        queue = self._queues.get(connection)
        if queue is not None:
            queue.pop(resume, None)
            if not queue:
                del self._queues[connection]

    def _run_round(self) -> None:
        try:
            for connection, queue in list(self._queues.items()):
                self._offer_turns(connection, queue)
        finally:
            self._is_round_due = bool(self._queues)
            if self._is_round_due:
                self._loop.call_later(ROUND_SECONDS, self._run_round)

    def _offer_turns(self, connection: object, queue: OrderedDict[Resume, None]) -> None:
        work = 0
        for _ in range(min(len(queue), LOOKS_MAX)):
            if not queue or work >= WORK_MAX:
                return
            resume = next(iter(queue))
            self.discard(connection, resume)  # first, because a stream may pause again while it resumes
            done = resume()
            if not done:
                self.add(connection, resume)
            work += done
