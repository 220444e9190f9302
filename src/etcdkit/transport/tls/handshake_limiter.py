"""The handshake limiter: lets TLS handshakes wait in order, so that a storm of them does not stall the event loop.

    accepted --- first bytes --> enter ---- room ----> handshake --------> leave
                                   \\--- no room --> waits in order ----/

Rules
  * A connection that has sent nothing takes no place: it only has its deadline.
  * While others wait, a slow handshake loses its place, so silent clients cannot starve the others. It goes on without
    a place until its deadline: on a busy machine, honest clients are slow too, and would only begin again.
  * The deadline does not run while a connection waits.
"""

import asyncio
from collections import OrderedDict
from typing import Final, Protocol

# Each takes a millisecond or two, and all may end in one turn of the loop.
HANDSHAKES_MAX: Final = 64
# Many places may become free at once.
ADMITTED_PER_TURN_MAX: Final = 8
# With the deadline of 10 s, at most about 2,600 handshakes are half done. Each takes about 50 KiB.
EVICTION_SECONDS: Final = 0.25
# How often running handshakes are checked per EVICTION_SECONDS. The queue needs no limit of its own: a waiting
# connection has a file descriptor, which the mux limits.
SWEEPS_PER_EVICTION: Final = 4


class Handshake(Protocol):
    """A handshake that takes a place."""

    def go_on(self) -> None:
        """There is room now: continue."""


class HandshakeLimiter:
    """The limiter of one process, or of one listener."""

    def __init__(self, loop: asyncio.AbstractEventLoop, *, limit: int = HANDSHAKES_MAX) -> None:
        self._loop = loop
        self._limit = limit
        self._since: dict[Handshake, float] = {}  # Start times. Invariant: in ascending order, at most _limit.
        self._waiting: OrderedDict[Handshake, None] = OrderedDict()
        self._sweep_timer: asyncio.TimerHandle | None = None
        self._is_admitting = False
        self.evicted_count = 0

    def enter(self, handshake: Handshake) -> bool:
        """Take a place and return True. False: there is none yet, `go_on` is called once there is."""
        if not self._waiting and len(self._since) < self._limit:
            self._since[handshake] = self._loop.time()
            return True
        self._waiting[handshake] = None
        self._sweep_later()
        return False

    def leave(self, handshake: Handshake) -> None:
        """Return the place, or stop waiting for one."""
        if self._since.pop(handshake, None) is not None:
            self._admit_later()
        else:
            self._waiting.pop(handshake, None)

    def _admit_later(self) -> None:
        if self._waiting and not self._is_admitting:
            self._is_admitting = True
            self._loop.call_soon(self._admit)

    def _admit(self) -> None:
        self._is_admitting = False
        for _ in range(ADMITTED_PER_TURN_MAX):
            if not self._waiting or len(self._since) >= self._limit:
                return
            handshake = self._waiting.popitem(last=False)[0]
            self._since[handshake] = self._loop.time()
            self._loop.call_soon(handshake.go_on)
        self._admit_later()

    def _sweep_later(self) -> None:
        if self._sweep_timer is None:
            self._sweep_timer = self._loop.call_later(EVICTION_SECONDS / SWEEPS_PER_EVICTION, self._sweep)

    def _sweep(self) -> None:
        self._sweep_timer = None
        long_ago = self._loop.time() - EVICTION_SECONDS
        late = [handshake for handshake, since in self._since.items() if since <= long_ago]
        for handshake in late[: len(self._waiting)]:
            self.evicted_count += 1
            self.leave(handshake)
        if self._waiting:
            self._sweep_later()
