"""A chart with one row for each load, and one panel for each quantity. A bar is the median of the rounds."""

import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from benchmarks.charts import COLOURS, NAMES, WIDTH, draw_head, draw_svg, draw_text

TOP: Final = 78
BAR: Final = 11
LINE: Final = 14
GAP: Final = 9
# An estimate: the font is the reader's.
CHARACTER_WIDTH: Final = 7


@dataclass(frozen=True, slots=True)
class Rounds:
    """One server's results in one row. Without values, it has no bar."""

    values: Sequence[float]
    fault: str = ""

    @property
    def figure(self) -> str:
        if not self.values:
            return "-"
        median = statistics.median(self.values)
        return f"{median:,.0f}" if median >= 10 else f"{median:.2g}"


@dataclass(frozen=True, slots=True)
class Panel:
    title: str
    rows: Sequence[Sequence[Rounds]]  # in each row, one for each server


def describe_rounds(counts: Iterable[int]) -> str:
    """Return "3 rounds", or "2 to 3 rounds" if the rows differ."""
    known = sorted(set(counts))
    if len(known) > 1:
        return f"{known[0]} to {known[-1]} rounds"
    return "1 round" if known == [1] else f"{known[0]} rounds"


def panel_chart(
    title: str, rounds: str, labels: Sequence[str], panels: Sequence[Panel], names: Sequence[str] = NAMES
) -> str:
    parts = draw_head(title, f"median of {rounds}, and a line from the lowest to the highest; shorter is better", names)
    left = CHARACTER_WIDTH * max(map(len, labels)) + 26
    width, height = (WIDTH - left) / len(panels), len(names) * LINE + GAP
    for at, label in enumerate(labels):
        y = TOP + at * height
        parts.append(f'<path d="M0 {y - 6}h{WIDTH}" stroke="#888" opacity=".2"/>')
        parts.append(draw_text(left - 10, y + height / 2 - 2, label, anchor="end"))
    for column, panel in enumerate(panels):
        x, scale = left + column * width, _scale(panel, width)
        parts.append(draw_text(x, TOP - 13, panel.title))
        for at, row in enumerate(panel.rows):
            for side, results in enumerate(row):
                parts += _bar(results, COLOURS[side], x, TOP + at * height + side * LINE, scale)
    return draw_svg(parts, TOP + len(labels) * height)


def _scale(panel: Panel, width: float) -> float:
    """Return the largest scale at which each bar and its text fit."""
    bars = [one for row in panel.rows for one in row if any(one.values)]
    return min(((width - _width(one.figure) - _width(one.fault)) / max(one.values) for one in bars), default=0)


def _width(text: str) -> int:
    return CHARACTER_WIDTH * len(text) + 10


def _bar(results: Rounds, colour: str, x: float, y: float, scale: float) -> list[str]:
    lengths = [value * scale for value in results.values] or [0.0]
    end = x + max(lengths)
    parts = [
        f'<rect class="{colour}" x="{x:.1f}" y="{y}" width="{statistics.median(lengths):.1f}" height="{BAR}"/>',
        f'<path class="range" d="M{x + min(lengths):.1f} {y + BAR / 2}H{end:.1f}"/>',
        draw_text(end + 5, y + BAR - 1, results.figure, kind=colour),
    ]
    if results.fault:
        parts.append(draw_text(end + 5 + _width(results.figure), y + BAR - 1, results.fault, kind="fault"))
    return parts
