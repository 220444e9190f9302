"""Lets several servers take short turns, so that a change in the machine's speed affects all of them alike."""

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import Final

from benchmarks.member import Program
from benchmarks.scenario import Sample, Workbench

TURNS: Final = 10

# Measures once, and returns the results by the names of their rows.
Turn = Callable[[], dict[str, Sample]]
Prepare = Callable[[Workbench, Program], AbstractContextManager[Turn]]


def take_turns(
    bench: Workbench, prepare: Prepare, programs: Sequence[Program], turns: int
) -> list[dict[str, list[float]]]:
    """Return, for each program and row, the values of all turns."""
    results: list[dict[str, list[float]]] = [{} for _ in programs]
    with ExitStack() as running:
        sides = [running.enter_context(prepare(bench, program)) for program in programs]
        for _ in range(turns):
            for take_turn, values in zip(sides, results, strict=True):
                for name, sample in take_turn().items():
                    values.setdefault(name, []).append(sample.value)
    return results


def split_cores() -> tuple[list[int], list[int]]:
    """Return one core for the members, and the others for their clients."""
    cores = sorted(os.sched_getaffinity(0))
    return cores[:1], cores[1:] or cores


@contextmanager
def running_on(cores: Sequence[int]) -> Iterator[None]:
    """Threads and processes that are started in this block run only on these cores."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cores)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)
