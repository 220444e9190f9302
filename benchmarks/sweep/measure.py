"""Measures one row: all sides and sizes take turns, so that a change in the machine's speed affects them alike."""

import statistics
import time
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from typing import Any, Final

from benchmarks.process import BenchError
from benchmarks.sweep.row import OURS, Action, Case, Cost, Lab, Lacking, Measured, Row
from benchmarks.sweep.shapes import Shape

FACTOR: Final = 10
# A row with large values adds so much to the mean size that the seed has drawn.
LARGE_VALUE_BYTES: Final = 2_000
# etcdkit commits its store a second after a write.
COMMIT_SECONDS: Final = 1.15
# The kernel may count a running thread's time only when that thread sleeps.
SETTLE_SECONDS: Final = 0.002
# The difference of two whole processes is not more exact than this share of one.
COMMAND_PRECISION: Final = 0.03
# The spread of so many cheapest turns shows how far the cheapest one can be trusted.
SPREAD_TURNS: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    row: Row[Any]
    sizes: tuple[int, int]
    # For each side that has the feature, the CPU time of a turn at both sizes.
    seconds: dict[str, tuple[float, float]] = field(default_factory=dict)
    # By so much our smaller figure may be too low, where it is the difference of two whole processes.
    noise_seconds: float = 0.0
    failure: str = ""


@dataclass(frozen=True, slots=True)
class _Turn:
    case: Case
    target: Measured
    action: Action


@dataclass(slots=True)
class _Series:
    """The turns of one side at one size."""

    turns: list[_Turn]
    seconds: list[float] = field(default_factory=list)


def measure(row: Row[Any], lab: Lab, shape: Shape, turns: int) -> Result:
    small = max(round(row.size * shape.scale), 2)
    sizes = (small, small * FACTOR)
    if row.has_large_values:
        shape = replace(shape, value_bytes=shape.value_bytes + LARGE_VALUE_BYTES)
    series: dict[tuple[str, int], _Series] = {}
    warm_ups: list[_Turn] = []
    try:
        with ExitStack() as stack:
            first = Case(
                lab=lab, row_name=row.name, side=OURS, shape=shape, size=0, is_large=False, prefix=b"", stack=stack
            )
            for side in (OURS, *row.peers):
                with suppress(Lacking):
                    for size in (1, *sizes) if row.cost is Cost.COMMAND else sizes:
                        case = replace(first, side=side, size=size, is_large=size > small)
                        if row.cost is not Cost.COMMAND or size == 1:  # one warm-up is enough for a program
                            warm_ups.append(_prepare(row, case, 0))
                            warm_ups[-1].action()
                        series[side, size] = _Series([_prepare(row, case, number + 1) for number in range(turns)])
            _end(warm_ups)
            _take_turns(row, lab, list(series.values()), turns)
    except Exception as error:  # the other rows go on
        return Result(row=row, sizes=sizes, failure=str(error) if isinstance(error, BenchError) else repr(error))
    sides = dict.fromkeys(side for side, _ in series)
    seconds = {side: (_cost(row, series, side, sizes[0]), _cost(row, series, side, sizes[1])) for side in sides}
    noise = _noise(series, small) if row.cost is Cost.COMMAND and OURS in sides else 0.0
    return Result(row=row, sizes=sizes, seconds=seconds, noise_seconds=noise)


def _prepare(row: Row[Any], case: Case, number: int) -> _Turn:
    case = replace(case, prefix=f"/{row.name}/{case.side}/{case.size}/{number}/".encode(), endings=[])
    target = row.target(case)
    return _Turn(case, target, row.prepare(target, case))


def _take_turns(row: Row[Any], lab: Lab, series: list[_Series], turns: int) -> None:
    if row.cost is Cost.WRITES or (row.cost is Cost.TURN and lab.has_written):
        time.sleep(COMMIT_SECONDS)
        lab.has_written = False
    begun = [one.turns[0].target.cpu_seconds() for one in series]
    for number in range(turns):
        for one in series:
            turn = one.turns[number]
            before = turn.target.cpu_seconds()
            turn.action()
            time.sleep(SETTLE_SECONDS)
            one.seconds.append(turn.target.cpu_seconds() - before)
    _end([turn for one in series for turn in one.turns])
    if row.cost is Cost.WRITES:
        time.sleep(COMMIT_SECONDS)
        for one, before in zip(series, begun, strict=True):
            one.seconds = [(one.turns[0].target.cpu_seconds() - before) / turns]


def _end(turns: list[_Turn]) -> None:
    for turn in turns:
        for ending in turn.case.endings:
            ending()


def _cost(row: Row[Any], series: dict[tuple[str, int], _Series], side: str, size: int) -> float:
    seconds = series[side, size].seconds
    if row.cost is Cost.COMMAND:
        start = min(series[side, 1].seconds)
        return max(min(seconds) - start, start * COMMAND_PRECISION)
    return min(seconds) if row.cost is Cost.START else statistics.median(seconds)


def _noise(series: dict[tuple[str, int], _Series], size: int) -> float:
    starts, turns = (sorted(series[OURS, one].seconds)[:SPREAD_TURNS] for one in (1, size))
    return max(starts[-1] - starts[0], turns[-1] - turns[0], starts[0] * COMMAND_PRECISION)
