"""Virtual time: one event queue for the whole simulation, and an event loop for each process.

    Schedule      the event queue; time advances to the next event, without waiting
    ProcessLoop   the event loop of one process, for callbacks, timers and asyncio's tasks; it ends and pauses with it

Rules
  * Events of the same time run in the order in which they were scheduled: the same in every run.
  * Events of a dead process never run. Those of a paused process run after it resumes, in their order.
"""

import asyncio
import heapq
import inspect
import math
from collections.abc import Callable, Coroutine
from typing import Any, Final

# Time of day at the start of a run; any value would do.
WALL_NS: Final = 1_700_000_000 * 10**9


def as_any(value: object) -> Any:
    """Pass a simulated object where the type checker expects the real class."""
    return value


class ProcessKilled(BaseException):
    """Kills the process in the middle of its work. A BaseException, so that no `except Exception` catches it."""


class ScheduledCall:
    """A scheduled call; `cancel` works as with asyncio's handles."""

    __slots__ = ("callback", "args", "loop", "is_cancelled")

    def __init__(self, callback: Callable[..., object], args: tuple[Any, ...], loop: ProcessLoop | None = None) -> None:
        self.callback = callback
        self.args = args
        self.loop = loop  # of the process in which it runs
        self.is_cancelled = False

    def cancel(self) -> None:
        self.is_cancelled = True

    def run(self) -> None:
        if not self.is_cancelled:  # it may have been cancelled while it waited for a paused process
            self.callback(*self.args)


class Schedule:
    """See the top of the file. `number` counts the events that ran: histories use it as their clock."""

    def __init__(self) -> None:
        self.now = 0.0
        self.number = 0
        self._events: list[tuple[float, int, ScheduledCall]] = []  # a heap; the number keeps the order of equal times
        self._asked = 0
        self._failure: Exception | None = None
        # Tasks of dead processes. If they were dropped at once, their `finally` blocks would run at that moment.
        self.ended_tasks: list[asyncio.Task[Any]] = []

    def wall_ns(self) -> int:
        """Return the time of day, which is the same for all members."""
        return WALL_NS + int(self.now * 10**9)

    def add(self, time: float, event: ScheduledCall) -> ScheduledCall:
        self._asked += 1
        heapq.heappush(self._events, (time if time > self.now else self.now, self._asked, event))
        return event

    def call_at(self, time: float, callback: Callable[..., object], *args: Any) -> ScheduledCall:
        return self.add(time, ScheduledCall(callback, args))

    def call_later(self, delay: float, callback: Callable[..., object], *args: Any) -> ScheduledCall:
        return self.add(self.now + delay, ScheduledCall(callback, args))

    def fail(self, error: Exception) -> None:
        """End the run with an error: `step` raises it. Only the first one counts."""
        if self._failure is None:
            self._failure = error

    def step(self) -> bool:
        """Run the next event; return False if there is none."""
        return self._run(math.inf, lambda: True)

    def _run(self, time: float, stop: Callable[[], bool] | None) -> bool:
        events = self._events
        while events and events[0][0] <= time:
            due, _, event = heapq.heappop(events)
            if event.is_cancelled:
                continue
            self.now = due
            self.number += 1
            if event.loop is None:
                event.callback(*event.args)
            else:
                event.loop.enter(event.run)
            if self._failure is not None:
                raise self._failure
            if stop is not None and stop():
                return True
        return False

    def run_until(self, time: float, stop: Callable[[], bool] | None = None) -> bool:
        """Run the events up to `time`, or until `stop` returns True; return whether it did."""
        if self._run(time, stop):
            return True
        self.now = max(self.now, time)
        return False


class ProcessLoop:
    """The event loop of one process. It calls `on_killed` when code of the process raises ProcessKilled."""

    def __init__(self, schedule: Schedule, *, rate: float, on_killed: Callable[[], None]) -> None:
        self._schedule = schedule
        self.rate = rate  # speed of the process's clock: above 1 it is fast
        self._on_killed = on_killed
        self._is_dead = False
        self._is_paused = False
        self._deferred: list[tuple[Callable[..., object], tuple[Any, ...]]] = []
        self._tasks: dict[asyncio.Task[Any], None] = {}

    @property
    def is_alive(self) -> bool:
        """Whether the process is neither paused nor dead."""
        return not (self._is_dead or self._is_paused)

    # -- what asyncio needs

    def time(self) -> float:
        return self._schedule.now * self.rate

    def call_soon(self, callback: Callable[..., object], *args: Any, context: Any = None) -> Any:
        return self._schedule.add(self._schedule.now, ScheduledCall(callback, args, self))

    def call_later(self, delay: float, callback: Callable[..., object], *args: Any, context: Any = None) -> Any:
        return self._schedule.add(self._schedule.now + delay / self.rate, ScheduledCall(callback, args, self))

    def call_at(self, when: float, callback: Callable[..., object], *args: Any, context: Any = None) -> Any:
        return self._schedule.add(when / self.rate, ScheduledCall(callback, args, self))

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=as_any(self))

    def create_task(self, coro: Coroutine[Any, Any, Any], **options: Any) -> asyncio.Task[Any]:
        task = asyncio.Task(coro, loop=as_any(self))
        self._tasks[task] = None
        task.add_done_callback(self._tasks.pop)
        return task

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """An unhandled exception ends the run."""
        if not self._is_dead:
            error = context.get("exception")
            self._schedule.fail(error if isinstance(error, Exception) else RuntimeError(f"{context}"))

    def get_debug(self) -> bool:
        return False

    # -- the life of the process

    def enter(self, callback: Callable[..., object], *args: Any) -> None:
        """Run `callback` in the process: now, after the resume if it is paused, never if it is dead."""
        if self._is_dead:
            return
        if self._is_paused:
            self._deferred.append((callback, args))
            return
        outer = asyncio._get_running_loop()
        asyncio._set_running_loop(as_any(self))
        try:
            callback(*args)
        except ProcessKilled:
            self._on_killed()
        finally:
            asyncio._set_running_loop(outer)

    def stand_still(self, seconds: float) -> None:
        """Block the process for `seconds`, as a long system call would: nothing else runs in it until then."""
        if seconds:
            self.pause()
            self._schedule.call_later(seconds, self.resume)

    def pause(self) -> None:
        self._is_paused = True

    def resume(self) -> None:
        """Continue, and run the deferred events in their order."""
        self._is_paused = False
        deferred, self._deferred = self._deferred, []
        for callback, args in deferred:
            self._schedule.call_later(0.0, self.enter, callback, *args)

    def kill(self) -> None:
        self._is_dead = True
        self._deferred = []
        for task in self._tasks:
            work = task.get_coro()
            if inspect.iscoroutine(work) and inspect.getcoroutinestate(work) == inspect.CORO_CREATED:
                work.close()  # it never began
            task._log_destroy_pending = False  # type: ignore[attr-defined]
        self._schedule.ended_tasks += self._tasks
        self._tasks = {}
