"""Runs attempts to connect side by side, in one thread, and keeps the first that succeeds (RFC 8305, "happy eyeballs").

The next attempt starts if one has failed, or if the last one has run for the stagger.
`aio_race` is the same for asyncio.
"""

import selectors
from collections import deque
from collections.abc import Callable, Generator, Iterator
from math import inf
from time import monotonic
from typing import Final

from etcdkit.transport.dial.steps import Wait

# The value of RFC 8305: a server that is well has usually answered by then, so that one connection is enough.
STAGGER_SECONDS: Final = 0.25
# How often `check` is called while nothing happens.
CHECK_SECONDS: Final = 0.2

# It ends when it is connected, or raises OSError or UnicodeError. If it is closed before, it closes its socket.
type Steps = Generator[Wait]
# The look-up of a name does not connect: it returns the attempts for its addresses, which are started next.
type Attempt = Generator[Wait, None, list[Steps] | None]


class Race[Owner]:
    """One race. Several attempts may have the same owner: the addresses of one name."""

    def __init__(self, seconds_each: float, stagger_seconds: float = STAGGER_SECONDS) -> None:
        self._seconds_each = seconds_each
        self._stagger_seconds = stagger_seconds
        self._running: dict[Attempt, tuple[Owner, Wait, float]] = {}  # with its time limit; in the order of starts
        self._found: deque[tuple[Owner, Attempt]] = deque()  # from look-ups; not started yet
        self._next_at = 0.0
        # Why owners have lost. An attempt that was overtaken by a later one has a TimeoutError.
        self.failures: dict[Owner, Exception] = {}

    def run(
        self,
        attempts: Iterator[tuple[Owner, Attempt]],
        deadline: float = inf,
        check: Callable[[], None] = lambda: None,
    ) -> Owner | None:
        """Return the winner, or None if all have failed. `check` may end the race with an exception."""
        try:
            while self._running or (self._next_at != inf and monotonic() < deadline):
                check()
                for attempt, owner, limit, is_late in self._start(attempts, deadline) or self._wait(deadline):
                    if self._advance(attempt, owner, limit, is_late=is_late):
                        self.failures.pop(owner, None)
                        return owner
            return None
        finally:
            for attempt in self._running:
                attempt.close()

    def _start(
        self, attempts: Iterator[tuple[Owner, Attempt]], deadline: float
    ) -> list[tuple[Attempt, Owner, float, bool]]:
        """Return the next attempt, if it is due."""
        if not self._next_at <= monotonic() < deadline:
            return []
        entry = self._found.popleft() if self._found else next(attempts, None)
        now = monotonic()
        self._next_at = inf if entry is None else now + self._stagger_seconds
        return [] if entry is None else [(entry[1], entry[0], min(now + self._seconds_each, deadline), False)]

    def _wait(self, deadline: float) -> list[tuple[Attempt, Owner, float, bool]]:
        """Return the attempts that can go on, and those whose time is over."""
        if not self._running:
            return []
        until = min(self._next_at, deadline, *(limit for _, _, limit in self._running.values()))
        with selectors.DefaultSelector() as selector:
            for attempt, (_, (sock, event), _) in self._running.items():
                selector.register(sock, event, attempt)
            ready = {key.data for key, _ in selector.select(min(max(until - monotonic(), 0.0), CHECK_SECONDS))}
        now = monotonic()
        return [
            (attempt, owner, limit, attempt not in ready)
            for attempt, (owner, _, limit) in self._running.items()
            if attempt in ready or limit <= now
        ]

    def _advance(self, attempt: Attempt, owner: Owner, limit: float, *, is_late: bool) -> bool:
        """Let an attempt take one step; return whether it has won."""
        try:
            self._running[attempt] = owner, attempt.throw(TimeoutError()) if is_late else next(attempt), limit
        except StopIteration as end:
            if end.value is not None:
                self._running.pop(attempt, None)
                self._found.extend((owner, found) for found in end.value)
                self._next_at = 0.0
                return False
            for earlier, (slow, _, _) in self._running.items():
                if earlier is attempt:
                    break
                self.failures.setdefault(slow, TimeoutError())
            return True
        except (OSError, UnicodeError) as error:  # UnicodeError: an invalid host name, such as a..b
            self._running.pop(attempt, None)
            self.failures[owner] = error
            if self._next_at != inf:
                self._next_at = 0.0
        return False
