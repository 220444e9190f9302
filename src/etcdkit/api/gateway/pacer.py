"""Lets many tasks use one share of the allowance: one event can wake a thousand streams in the same turn.

Their work is to await a write, so it cannot run as a step of the allowance. And `wait_for_turn` would wake only one of
them in each turn. Here they go on without a pause while the share lasts; the others wait for later ones, in order.
"""

from __future__ import annotations

import asyncio
from itertools import islice
from time import perf_counter
from typing import Final

from etcdkit.base.allowance import APPLY_SHARE_SECONDS, get_allowance

# Events should keep up with the writes. About as much time again goes to the sockets, at the end of the turn.
SHARE_SECONDS: Final = APPLY_SHARE_SECONDS / 2
# About as many small writes fit into a share.
WOKEN_MAX: Final = 64


class Pacer:
    """The tasks of one kind."""

    def __init__(self, kind: str) -> None:
        self._kind = kind
        self._waiting: dict[asyncio.Event, None] = {}
        self._first: asyncio.Event | None = None  # it begins the next share, so that new tasks cannot starve it
        self._ends_at: float | None = None  # None: no share has begun
        self._is_due = False

    async def wait(self) -> None:
        """Return when the task may do a slice of work."""
        if self._has_time():
            return
        woken = asyncio.Event()
        self._waiting[woken] = None
        try:
            while True:
                await woken.wait()
                woken.clear()
                if woken is self._first:
                    self._ends_at = None
                if self._has_time():
                    return
        finally:
            del self._waiting[woken]

    def _has_time(self) -> bool:
        if self._ends_at is not None:
            return perf_counter() < self._ends_at
        self._ends_at = perf_counter() + SHARE_SECONDS
        self._renew_soon()
        return True

    def _renew_soon(self) -> None:
        if not self._is_due:
            self._is_due = True
            get_allowance(asyncio.get_running_loop()).call_soon(self._kind, self._renew)

    def _renew(self) -> None:
        self._is_due = False
        self._ends_at = None
        self._first = next(iter(self._waiting), None)
        if self._waiting:
            for woken in islice(self._waiting, WOKEN_MAX):
                woken.set()
            self._renew_soon()
            get_allowance(asyncio.get_running_loop()).charge(SHARE_SECONDS)
