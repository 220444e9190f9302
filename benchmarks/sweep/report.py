"""Turns the results into a Markdown table, and a summary."""

import statistics
from collections.abc import Sequence
from typing import Final

from benchmarks.sweep.measure import Result
from benchmarks.sweep.row import OURS, Cost

GROWTH_MAX: Final = 12.0
WORST_ROWS: Final = 15
HEADINGS: Final = ("row", "larger size", "ours, ms", "peer, ms", "peer", "ratios", "growth")
WIDTHS: Final = (26, 17, 14, 14, 14, 11, 6)


def heading() -> str:
    return f"{_line(HEADINGS)}\n{_line(['-' * width for width in WIDTHS])}"


def row_line(result: Result) -> str:
    start = (result.row.name, f"{result.sizes[1]:,} {result.row.unit}" if result.row.unit else "")
    if result.failure:
        return _line((*start, "failed", "", "", "", ""))
    if OURS not in result.seconds:
        return _line((*start, "lacks it", "", "", "", ""))
    ours, growth = _milliseconds(result.seconds[OURS]), f"{growth_of(result):.1f}"
    if not (peers := _fastest_peers(result)):
        return _line((*start, ours, "", "", "", growth))
    theirs = _milliseconds([result.seconds[peer][at] for at, peer in enumerate(peers)])
    return _line((*start, ours, theirs, ", ".join(dict.fromkeys(peers)), _both(ratios_of(result)), growth))


def ratios_of(result: Result) -> list[float]:
    """Return our CPU time divided by the fastest peer's, for each size; nothing without a peer."""
    return [result.seconds[OURS][at] / result.seconds[peer][at] for at, peer in enumerate(_fastest_peers(result))]


def growth_of(result: Result) -> float:
    small, large = result.seconds[OURS]
    return large / small


def _least_growth_of(result: Result) -> float:
    small, large = result.seconds[OURS]
    return large / (small + result.noise_seconds)


def compared(results: Sequence[Result], *, starts: bool = False) -> list[Result]:
    return [one for one in results if ratios_of(one) and (one.row.cost is Cost.START) == starts]


def mean_ratio(results: Sequence[Result]) -> float:
    return statistics.geometric_mean(ratio for one in results for ratio in ratios_of(one))


def rows_behind(results: Sequence[Result]) -> list[Result]:
    """Return the rows that cost more than the peer in the mean of both sizes, the worst first."""
    return sorted((one for one in compared(results) if mean_ratio([one]) > 1), key=lambda one: -mean_ratio([one]))


def summary(results: Sequence[Result]) -> list[str]:
    lines = []
    if work := compared(results):
        behind = len(rows_behind(work))
        lines.append(f"Geometric mean of {len(work)} rows, without starts: {mean_ratio(work):.2f}. Behind: {behind}.")
        worst = sorted(work, key=lambda one: -max(ratios_of(one)))[:WORST_ROWS]
        lines.append("Worst: " + "; ".join(f"{one.row.name} {_both(ratios_of(one))}" for one in worst) + ".")
    if starts := compared(results, starts=True):
        lines.append("Starts: " + "; ".join(f"{one.row.name} {_both(ratios_of(one))}" for one in starts) + ".")
    return lines + _growth_lines(results) + [f"Failed: {one.row.name}: {one.failure}" for one in results if one.failure]


def _growth_lines(results: Sequence[Result]) -> list[str]:
    steep, unsure = [], []
    for one in results:
        if OURS not in one.seconds or growth_of(one) <= GROWTH_MAX:
            continue
        if _least_growth_of(one) > GROWTH_MAX:
            steep.append(f"{one.row.name} {growth_of(one):.1f}{' (a sort)' if one.row.is_sort else ''}")
        else:
            unsure.append(f"{one.row.name} {growth_of(one):.1f}, or as little as {_least_growth_of(one):.1f}")
    lines = [f"Growth above {GROWTH_MAX:.0f}: {'; '.join(steep) or 'none'}."]
    if unsure:
        lines.append(f"Growth that the noise of a start leaves open: {'; '.join(unsure)}.")
    return lines


def _fastest_peers(result: Result) -> list[str]:
    peers = [side for side in result.seconds if side != OURS]
    if not peers or OURS not in result.seconds:
        return []
    return [min((result.seconds[peer][at], peer) for peer in peers)[1] for at in (0, 1)]


def _milliseconds(seconds: Sequence[float]) -> str:
    return " / ".join(f"{one * 1e3:.1f}" for one in seconds)


def _both(ratios: Sequence[float]) -> str:
    return " / ".join(f"{ratio:.2f}" for ratio in ratios)


def _line(cells: Sequence[str]) -> str:
    return "| " + " | ".join(cell.ljust(width) for cell, width in zip(cells, WIDTHS, strict=True)) + " |"
