"""Periodic tasks: runs functions at fixed intervals until the member stops.

Most of an idle member's CPU time goes into waking up. So a task whose interval is a multiple of an earlier task's
shares that one's timer. A late timer is not made up for: two ticks are always at least an interval apart.
"""

import asyncio
import math
from collections.abc import Callable
from dataclasses import dataclass, field

from etcdkit.server.pauses import Pauses


@dataclass(slots=True, kw_only=True)
class _Task:
    seconds: float
    run: Callable[[], None]
    work: str
    due_at: float


@dataclass(slots=True)
class _Tick:
    """One timer, and the tasks that share it."""

    seconds: float
    tasks: list[_Task] = field(default_factory=list)


class PeriodicTasks:
    """An exception of a function goes to `on_failure`, which stops the member; its times go to `pauses`."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, on_failure: Callable[[BaseException], None], pauses: Pauses
    ) -> None:
        self._loop = loop
        self._on_failure = on_failure
        self._pauses = pauses
        self._ticks: list[_Tick] = []
        self._timers: list[asyncio.TimerHandle] = []  # Invariant: one for each tick, in the same order.
        self._is_stopped = False

    def every(self, seconds: float, task: Callable[[], None], work: str) -> None:
        """Run `task` at this interval, the first time after about one interval. `work` says what it does."""
        tick = next((tick for tick in self._ticks if _is_multiple(seconds, tick.seconds)), None)
        if tick is None:
            tick = _Tick(seconds)
            self._timers.append(self._loop.call_later(seconds, self._run_tick, len(self._ticks)))
            self._ticks.append(tick)
        tick.tasks.append(_Task(seconds=seconds, run=task, work=work, due_at=self._loop.time() + seconds))

    def stop(self) -> None:
        self._is_stopped = True
        for timer in self._timers:
            timer.cancel()

    def _run_tick(self, slot: int) -> None:
        if self._is_stopped:
            return
        tick, now = self._ticks[slot], self._loop.time()
        self._timers[slot] = self._loop.call_later(tick.seconds, self._run_tick, slot)
        pauses = self._pauses
        pauses.next_tick_at = now + tick.seconds
        on_tick, pauses.on_next_tick = pauses.on_next_tick, None
        if on_tick is not None:
            on_tick()
        for task in tick.tasks:
            # The nearest tick counts, because timers are not exact.
            if task.due_at - now <= tick.seconds / 2 and not self._is_stopped:
                task.due_at = now + task.seconds
                self._run(task)

    def _run(self, task: _Task) -> None:
        began = self._loop.time()
        try:
            task.run()
        except Exception as error:  # a bug or a broken disk: the member stops
            self._on_failure(error)
        self._pauses.note(task.work, self._loop.time() - began)


def _is_multiple(seconds: float, of: float) -> bool:
    return math.isclose(seconds, round(seconds / of) * of)
