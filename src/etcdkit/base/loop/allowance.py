"""The allowance: the time that all sliced work shares in one turn of the event loop, however many tasks there are.

    allowance.call_soon(kind, step)    runs one slice in a later turn
    await run_in_turns(steps, kind)    runs a generator (base.loop.tasks)
    await wait_for_turn(kind)          between two slices of a coroutine (base.loop.tasks)

Rules
  * Kinds of work, such as "reads" or "hashes", take turns, and so do the tasks of one kind. So none starves, and a
    thousand tasks of one kind do not slow down the others.
  * A kind runs for its share, and no further kind begins once the allowance is spent. At least one runs in each turn.
  * In a long turn, one share for all tasks of a kind would leave each almost nothing. So further tasks get a share,
    too, until the kind has run for half as long as the rest of the turn, or for a whole allowance.
  * Applying, committing, compacting and the catch-up of watches must keep up with the writes. They never wait, and
    charge their time instead.
  * Ticks, peer messages, keep-alives and other small requests never come here.

A slice cannot be interrupted, so it should take about a millisecond at most.

Work is sliced because all logic runs on one thread, and heartbeats must be on time. The price: readers must skip
half-finished writes, and a compaction must wait for readers.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable
from typing import Final
from weakref import WeakValueDictionary

# A tenth of the default heartbeat interval.
TURN_SECONDS: Final = 0.010
# A small request needs several turns, and waits this long in each if one large task runs beside it.
SHARE_SECONDS: Final = 0.001
APPLY_SHARE_SECONDS: Final = TURN_SECONDS / 2
# The gateway should keep up with the writes. About as much time again goes to the sockets, at the end of the turn.
JSON_SHARE_SECONDS: Final = APPLY_SHARE_SECONDS / 2
JSON_KINDS: Final = ("short lines", "long lines", "long responses")

type Step = Callable[[], object]


class TurnAllowance:
    """The sliced work of one event loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop, stopwatch: Callable[[], float]) -> None:
        self._loop = loop
        self._stopwatch = stopwatch
        # In the order in which the kinds run. Invariant: `_run` is scheduled or runs, unless this is empty.
        self._waiting: dict[str, deque[Step]] = {}
        self._is_due = False
        self._charged_seconds = 0.0  # since `_run` last began
        self._scheduled_at = 0.0
        self._share_ends_at = 0.0
        self.running_kind = ""

    def call_soon(self, kind: str, step: Step) -> None:
        """Call `step` once, in a later turn. Its exception goes to the event loop's handler."""
        self._waiting.setdefault(kind, deque()).append(step)
        self._schedule()

    def has_time(self) -> bool:
        """Return whether the step that runs now may go on with another slice."""
        return self._stopwatch() < self._share_ends_at

    def charge(self, seconds: float) -> None:
        """Take time from the waiting work, for sliced work that could not wait."""
        if self._is_due:
            self._charged_seconds += seconds

    def run_charged(self, step: Step) -> None:
        """Call `step` now, and charge its time."""
        began = self._stopwatch()
        step()
        self.charge(self._stopwatch() - began)

    def _schedule(self) -> None:
        if self._waiting and not self._is_due:
            self._is_due = True
            self._scheduled_at = self._stopwatch()
            self._loop.call_soon(self._run)

    def _run(self) -> None:
        now = self._stopwatch()
        ends_at = now + TURN_SECONDS - self._charged_seconds
        kind_seconds = min((now - self._scheduled_at) / 2, TURN_SECONDS)
        self._charged_seconds = 0.0
        try:
            for kind in list(self._waiting):
                self._run_share(kind, kind_seconds)
                if self._stopwatch() >= ends_at:
                    break
        finally:
            self._is_due = False
            self._schedule()

    def _run_share(self, kind: str, kind_seconds: float) -> None:
        steps = self._waiting[kind]
        self.running_kind = kind
        share_seconds = JSON_SHARE_SECONDS if kind in JSON_KINDS else SHARE_SECONDS
        now = self._stopwatch()
        ends_at = now + max(share_seconds, kind_seconds)
        try:
            for _ in range(len(steps)):  # a step that queues itself again waits for the next turn
                self._share_ends_at = min(now + share_seconds, ends_at)
                steps.popleft()()
                now = self._stopwatch()
                if now >= ends_at:
                    break
        finally:
            self.running_kind = ""
            del self._waiting[kind]
            if steps:
                self._waiting[kind] = steps


# By the id of the loop. A turn belongs to a loop, so the members and proxies that share one share its allowance, too.
_allowances: Final[WeakValueDictionary[int, TurnAllowance]] = WeakValueDictionary()


def get_allowance(loop: asyncio.AbstractEventLoop, stopwatch: Callable[[], float] = time.perf_counter) -> TurnAllowance:
    """Return the allowance of a loop. A server asks first, with the stopwatch of its environment, and keeps it."""
    allowance = _allowances.get(id(loop))
    if allowance is None:
        allowance = _allowances[id(loop)] = TurnAllowance(loop, stopwatch)
    return allowance
