"""Measures one row: all sides and sizes take turns, so that a change in the machine's speed affects them alike."""

from __future__ import annotations

import statistics
import time
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from typing import Any, Final

from benchmarks.process import BenchError
from benchmarks.sweep.row import OURS, Action, Case, Cost, Lab, Lacking, Measured, Row
from benchmarks.sweep.shapes import Shape
from etcdkit.base.errors import EtcdError

FACTOR: Final = 10
# etcdkit commits its store a second after a write.
COMMIT_SECONDS: Final = 1.15
# The kernel may count a running thread's time only when that thread sleeps.
SETTLE_SECONDS: Final = 0.002
# The difference of two whole processes is not more exact than this.
COMMAND_SECONDS_MIN: Final = 0.002


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    row: Row[Any]
    sizes: tuple[int, int]
    # For each side that has the feature, the CPU time of a turn at both sizes.
    seconds: dict[str, tuple[float, float]] = field(default_factory=dict)
    failure: str = ""


@dataclass(slots=True)
class _Series:
    """The turns of one side at one size."""

    turns: list[tuple[Measured, Action]]
    seconds: list[float] = field(default_factory=list)


def measure(row: Row[Any], lab: Lab, shape: Shape, turns: int) -> Result:
    small = max(round(row.size * shape.scale), 2)
    sizes = (small, small * FACTOR)
    all_sizes = (*sizes, 1) if row.cost is Cost.COMMAND else sizes
    try:
        with ExitStack() as stack:
            series: dict[tuple[str, int], _Series] = {}
            for side in (OURS, *row.peers):
                with suppress(Lacking):
                    for size in all_sizes:
                        cases = [
                            Case(
                                lab=lab,
                                side=side,
                                shape=shape,
                                size=size,
                                is_large=size > small,
                                prefix=f"/{row.name}/{side}/{size}/{turn}/".encode(),
                                stack=stack,
                            )
                            for turn in range(turns + 1)
                        ]
                        series[side, size] = _prepare(row, cases)
            _take_turns(row, lab, list(series.values()), turns)
    except (BenchError, EtcdError, OSError) as error:
        return Result(row=row, sizes=sizes, failure=str(error) or repr(error))
    sides = dict.fromkeys(side for side, _ in series)
    seconds = {side: (_cost(row, series, side, sizes[0]), _cost(row, series, side, sizes[1])) for side in sides}
    return Result(row=row, sizes=sizes, seconds=seconds)


def _prepare(row: Row[Any], cases: list[Case]) -> _Series:
    """Prepare all turns, and run the first one as a warm-up."""
    turns = []
    for case in cases:
        target = row.target(case)
        turns.append((target, row.prepare(target, case)))
    turns.pop(0)[1]()
    return _Series(turns)


def _take_turns(row: Row[Any], lab: Lab, series: list[_Series], turns: int) -> None:
    if row.cost is Cost.WRITES or (row.cost is Cost.TURN and lab.has_written):
        time.sleep(COMMIT_SECONDS)
        lab.has_written = False
    begun = [one.turns[0][0].cpu_seconds() for one in series]
    for turn in range(turns):
        for one in series:
            target, action = one.turns[turn]
            before = target.cpu_seconds()
            action()
            time.sleep(SETTLE_SECONDS)
            one.seconds.append(target.cpu_seconds() - before)
    if row.cost is Cost.WRITES:
        time.sleep(COMMIT_SECONDS)
        for one, before in zip(series, begun, strict=True):
            one.seconds = [(one.turns[0][0].cpu_seconds() - before) / turns]


def _cost(row: Row[Any], series: dict[tuple[str, int], _Series], side: str, size: int) -> float:
    seconds = series[side, size].seconds
    if row.cost is Cost.COMMAND:
        return max(min(seconds) - min(series[side, 1].seconds), COMMAND_SECONDS_MIN)
    return min(seconds) if row.cost is Cost.START else statistics.median(seconds)
