"""The watchdog of the event loop: notices pauses, and finds out what the loop did meanwhile.

Work that is known to grow with the data reports its own time (server/pauses.py). The watchdog reports the rest:

    a timer of the loop   its delay is the pause; each time it also sets an alarm
    the alarm (SIGALRM)   comes only if the timer is late, and notes the code that runs

A thread would need the interpreter lock for each of its checks; an alarm that does not come costs nothing. Signals
belong to the whole process, so only the command has a watchdog, and an embedded member has none.
"""

import asyncio
import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Final, NamedTuple

from etcdkit.base.host import system
from etcdkit.server.pauses import PAUSE_SECONDS, WAITING_SECONDS_MIN, Pauses

# A pause can begin right after a check, so it is measured too short by this time at most.
CHECK_SECONDS: Final = 0.01
# Those checks would wake a member that mostly sleeps. Its tick, which wakes it anyway, makes the check.
IDLE_CHECK_SECONDS: Final = 0.1
# Without this, a tick of that interval may seem to be a little further away.
ROUNDING_SECONDS: Final = 1e-6
IDLE_CPU_SHARE: Final = 0.3
# A delay is the member's own work if its thread ran for this share of it.
WORK_CPU_SHARE: Final = 0.75
FRAMES_MAX: Final = 4

OTHER_WORK: Final = "other work"
PAGE_FAULTS: Final = "reads from the disk"
# A stopped process, or a system call that blocks.
WAITING: Final = "waiting for the system"


class ThreadUsage(NamedTuple):
    """A clock, and what the loop's thread has used until then."""

    seconds: float
    cpu_seconds: float
    major_faults: int


def read_usage() -> ThreadUsage:
    return ThreadUsage(time.monotonic(), time.thread_time(), system.count_major_faults())


class Watchdog:
    """Compares the time between two calls of `check` with the expected one."""

    def __init__(self, pauses: Pauses, read: Callable[[], ThreadUsage] = read_usage) -> None:
        self._pauses = pauses
        self._read = read
        self._usage = read()
        self._reported_seconds = pauses.total_seconds
        self._interval_seconds = CHECK_SECONDS
        self._where = ""

    def check(self, seconds_to_tick: float = 0.0) -> float:
        """Report the delay of this call, without pauses that are reported already. Return the seconds to the next."""
        pauses, last, usage = self._pauses, self._usage, self._read()
        seconds, cpu_seconds = usage.seconds - last.seconds, usage.cpu_seconds - last.cpu_seconds
        delay = seconds - self._interval_seconds - (pauses.total_seconds - self._reported_seconds)
        if cpu_seconds > WORK_CPU_SHARE * delay:
            pauses.note(OTHER_WORK, delay, self._where)
        elif usage.major_faults > last.major_faults:
            pauses.note(PAGE_FAULTS, delay, self._where)
        elif delay >= WAITING_SECONDS_MIN:
            pauses.note(WAITING, delay, self._where)
        self._usage, self._reported_seconds, self._where = usage, pauses.total_seconds, ""
        if cpu_seconds >= IDLE_CPU_SHARE * seconds:
            self._interval_seconds = CHECK_SECONDS
        elif CHECK_SECONDS <= seconds_to_tick <= IDLE_CHECK_SECONDS:
            self._interval_seconds = seconds_to_tick
        else:
            self._interval_seconds = IDLE_CHECK_SECONDS
        return self._interval_seconds

    def on_alarm(self, number: int, frame: FrameType | None) -> None:
        """Note the innermost calls. Compiled code has no frames: it shows as the Python code that runs next."""
        places: list[str] = []
        while frame is not None and len(places) < FRAMES_MAX:
            code = frame.f_code
            places.append(f"{code.co_qualname} ({os.path.basename(code.co_filename)}:{frame.f_lineno})")
            frame = frame.f_back
        self._where = " < ".join(places)


@contextmanager
def watch_loop(pauses: Pauses) -> Iterator[None]:
    """Watch the running event loop until the block ends. It must run on the main thread."""
    loop = asyncio.get_running_loop()
    watchdog = Watchdog(pauses)
    timer: asyncio.Handle

    def check() -> None:
        nonlocal timer
        seconds_to_tick = pauses.next_tick_at - loop.time() - ROUNDING_SECONDS
        seconds = watchdog.check(seconds_to_tick)
        if seconds == seconds_to_tick:
            pauses.on_next_tick = check
        else:
            timer = loop.call_later(seconds, check)
        # Before the delay counts as a pause, so that the slow code still runs.
        _set_alarm(seconds + PAUSE_SECONDS / 2)

    # The handler stays after the block: a last alarm may be under way, and without a handler it would end the process.
    signal.signal(signal.SIGALRM, watchdog.on_alarm)
    signal.siginterrupt(signal.SIGALRM, False)  # system calls of C libraries continue
    timer = loop.call_soon(check)
    try:
        yield
    finally:
        timer.cancel()
        pauses.on_next_tick = None
        _set_alarm(0)


def _set_alarm(seconds: float) -> None:
    """If the system refuses the timer, pauses are reported without the code that ran."""
    try:  # noqa: SIM105 - `suppress` would add three calls to each tick
        signal.setitimer(signal.ITIMER_REAL, seconds)
    except OSError:
        pass
