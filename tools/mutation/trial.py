"""Runs one seed for many mutants, at little more than the cost of those that make a difference in it.

The seed runs without a mutant. The first time that a mutant would decide otherwise than its guard, the process forks,
and the child runs on with that mutant alone. Until then, both runs are the same. So each result is exactly that of the
seed with this one change in the source.
"""

import asyncio
import os
import signal
from collections.abc import Callable, Container, Iterable
from typing import Final, NoReturn

# A child hangs if its virtual time stands still for so much CPU time.
HANG_SECONDS: Final = 4.0
# A child that only takes long is ended after so many of those intervals. It has found nothing.
INTERVALS_MAX: Final = 5
FAULT_BYTES_MAX: Final = 300


class Trial:
    """Mutants are given by their numbers. `choose` and `live` are for `planting.plant`."""

    def __init__(self) -> None:
        self.live: set[int] = set()  # those that have made no difference in this run yet; in a child, the active one
        self._active: int | None = None  # in a child
        self._faults: dict[int, str] = {}
        self._only_noted: Container[int] = ()
        self._clock: Callable[[], float] = float
        self._pipe = -1

    def run(
        self,
        mutants: Iterable[int],
        find_fault: Callable[[], str],
        clock: Callable[[], float],
        only_noted: Container[int] = (),
    ) -> tuple[str, dict[int, str]]:
        """Return the fault of the run without a mutant, and that of each mutant that has made a difference.

        An empty text means no fault. `clock` returns the virtual time. The mutants in `only_noted` are not tried.
        """
        self.live.update(mutants)
        self._faults, self._clock, self._only_noted = {}, clock, only_noted
        try:
            fault = find_fault()
        except BaseException as error:
            if self._active is None:
                raise
            fault = repr(error)
        if self._active is not None:
            self._end_child(fault)
        self.live.clear()
        return fault, self._faults

    def choose(self, number: int, original: object, mutated: object) -> object:
        if self._active is None and number in self.live and original != mutated:
            self.live.remove(number)
            self._faults[number] = "" if number in self._only_noted else self._fork(number)
        return mutated if number == self._active else original

    def _fork(self, number: int) -> str:
        """In the parent, wait for the child and return its fault."""
        reader, self._pipe = os.pipe()
        loop = asyncio._get_running_loop()
        task = asyncio.current_task(loop) if loop else None
        pid = os.fork()
        if pid == 0:
            _restore_asyncio(loop, task)
            self._active = number
            self.live.clear()
            self.live.add(number)
            self._watch(self._clock(), INTERVALS_MAX)
            return ""
        os.close(self._pipe)
        with open(reader, "rb") as pipe:
            fault = pipe.read().decode(errors="replace")
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        if status:
            raise ChildProcessError(f"the process of mutant {number} ended with status {status}")
        return fault

    def _watch(self, virtual_time: float, intervals_left: int) -> None:
        def look(*_: object) -> None:
            if self._clock() == virtual_time:
                self._end_child("hangs")
            if intervals_left == 1:
                self._end_child("")
            self._watch(self._clock(), intervals_left - 1)

        signal.signal(signal.SIGVTALRM, look)
        signal.setitimer(signal.ITIMER_VIRTUAL, HANG_SECONDS)

    def _end_child(self, fault: str) -> NoReturn:
        os.write(self._pipe, fault.encode()[:FAULT_BYTES_MAX])
        os._exit(0)


def _restore_asyncio(loop: asyncio.AbstractEventLoop | None, task: asyncio.Task[object] | None) -> None:
    """In a child, asyncio forgets the loop and the task. Their errors would count as found."""
    asyncio._set_running_loop(loop)
    if loop and task and asyncio.current_task(loop) is None:
        asyncio._enter_task(loop, task)
