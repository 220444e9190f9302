"""Runs one seed for many mutants, at little more than the cost of those that make a difference in it.

The seed runs without a mutant. The first time that a mutant would decide otherwise than its guard, the process forks,
and the child runs on with that mutant alone. Until then, both runs are the same. So each result is exactly that of the
seed with this one change in the source.
"""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Callable, Iterable
from typing import Final, NoReturn

# A child hangs if its virtual time stands still for so much CPU time.
HANG_SECONDS: Final = 2.0
# A child that only takes long is ended after so many of those intervals. It has found nothing.
INTERVALS_MAX: Final = 10
FAULT_BYTES_MAX: Final = 300


class Trial:
    """Mutants are given by their numbers. `choose` is for `planting.plant`."""

    def __init__(self) -> None:
        self._waiting: set[int] = set()  # have made no difference in this run yet
        self._active: int | None = None  # in a child
        self._faults: dict[int, str] = {}
        self._forks = True
        self._clock: Callable[[], float] = float
        self._pipe = -1

    def run(
        self, mutants: Iterable[int], find_fault: Callable[[], str], clock: Callable[[], float], *, forks: bool = True
    ) -> tuple[str, dict[int, str]]:
        """Return the fault of the run without a mutant, and that of each mutant that has made a difference.

        An empty text means no fault. `clock` returns the virtual time. Without `forks`, no mutant is tried.
        """
        self._waiting, self._faults, self._clock, self._forks = set(mutants), {}, clock, forks
        try:
            fault = find_fault()
        except BaseException as error:
            if self._active is None:
                raise
            fault = repr(error)
        if self._active is not None:
            self._end_child(fault)
        self._waiting = set()
        return fault, self._faults

    def choose(self, number: int, original: object, mutated: object) -> object:
        if number in self._waiting and original != mutated:
            self._waiting.remove(number)
            self._faults[number] = self._fork(number) if self._forks else ""
        return mutated if number == self._active else original

    def _fork(self, number: int) -> str:
        """In the parent, wait for the child and return its fault."""
        reader, self._pipe = os.pipe()
        loop = asyncio._get_running_loop()
        pid = os.fork()
        if pid == 0:
            asyncio._set_running_loop(loop)  # asyncio forgets it in a child
            self._active, self._waiting = number, set()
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
