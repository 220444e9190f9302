"""The fast lane: watch calls that read at once get their older events while slow ones fill the memory pool.

Only a try shows how fast a client reads, and an event cannot be divided. So the calls that wait for a grant also take
turns here. Each gets one part from the reserve, and its turn ends when its client has read that.

If that takes too long, the call keeps its part and the lane goes on. Slow clients often come together, and would use up
the lane. So the calls that have read no more than that one leave the lane, and wait only for their grant.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.api.v3.watch_call import Scheduler, WatchCall
from etcdkit.state.watch.delivery import OUTBOX_BYTES_MAX
from etcdkit.transport.flow.pool import Reserve

TURN_SECONDS: Final = 1.0
# Parts that are not read yet. The last one is only for a client that has read a part before.
PARTS_MAX: Final = 4


class FastLane:
    """Decides which paused call goes on without its grant."""

    def __init__(self, reserve: Reserve, loop: Scheduler, on_turn: Callable[[WatchCall], None]) -> None:
        self._reserve = reserve
        self._loop = loop
        self._on_turn = on_turn
        self._waiting: dict[WatchCall, int] = {}  # with the size of the part
        self._holders: set[WatchCall] = set()
        self._current: WatchCall | None = None
        self._turn_count = 0
        self._is_start_due = False

    def join(self, handler: WatchCall, size_bytes: int) -> None:
        if size_bytes <= OUTBOX_BYTES_MAX:
            self._waiting[handler] = size_bytes
            self._start_soon()

    def withdraw(self, handler: WatchCall) -> None:
        self._waiting.pop(handler, None)

    def release(self, handler: WatchCall) -> None:
        """The call holds no unread data."""
        if handler in self._holders:
            self._holders.remove(handler)
            if handler is self._current:
                self._current = None
            self._start_soon()

    def _start_soon(self) -> None:
        if not self._is_start_due:
            self._is_start_due = True
            self._loop.call_soon(self._start_turn)

    def _start_turn(self) -> None:
        self._is_start_due = False
        free_parts = PARTS_MAX - len(self._holders)
        if self._current is not None or not free_parts:
            return
        spare_bytes = self._reserve.spare_bytes
        if not self._holders:
            # The first part needs no spare memory: one huge event for a slow client can take the whole reserve.
            spare_bytes = self._reserve.limit_bytes
        for handler, size_bytes in self._waiting.items():
            if size_bytes <= spare_bytes and (free_parts > 1 or handler.drains):
                del self._waiting[handler]
                self._holders.add(handler)
                self._current = handler
                self._turn_count += 1
                self._loop.call_later(TURN_SECONDS, partial(self._expire_turn, self._turn_count))
                self._on_turn(handler)
                return

    def _expire_turn(self, turn: int) -> None:
        slow = self._current
        if slow is not None and turn == self._turn_count:
            self._current = None
            self._waiting = {other: size for other, size in self._waiting.items() if other.drains > slow.drains}
            self._start_turn()
