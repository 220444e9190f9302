"""Charts of the results, as SVG for the documentation: bars side by side, and lines over time or size.

Both axes begin at zero. Colours follow the reader's theme, light or dark. A picture has no scripts, and no fonts of its
own.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from typing import Final

WIDTH: Final = 760
LEFT: Final = 210  # for the names of the bars
MARGIN: Final = 56  # for the numbers of an axis
BAR: Final = 15
GROUP: Final = 46
PLOT_HEIGHT: Final = 200
BOTTOM: Final = 272  # where the x axes are
TICKS: Final = 4
NAMES: Final = ("etcdkit", "etcd")

STYLE: Final = """<style>
text { font: 13px system-ui, sans-serif; fill: #333 }
.title { font-size: 15px; font-weight: 600 }
.quiet { fill: #777 }
.grid { stroke: #ddd }
.a { fill: #0b6e99 } .b { fill: #d9822b }
path.a, path.b { fill: none; stroke-width: 2 } path.a { stroke: #0b6e99 } path.b { stroke: #d9822b }
@media (prefers-color-scheme: dark) {
  text { fill: #ddd } .quiet { fill: #999 } .grid { stroke: #444 }
  .a { fill: #4fb3d9 } .b { fill: #f0a35e } path.a { stroke: #4fb3d9 } path.b { stroke: #f0a35e }
}
</style>"""


@dataclass(frozen=True, slots=True)
class Bars:
    """A pair of bars: ours and etcd's."""

    name: str
    ours: float
    theirs: float


@dataclass(frozen=True, slots=True)
class Lines:
    """A pair of lines over the same x; the points are in the order of x."""

    name: str
    ours: Sequence[tuple[float, float]]
    theirs: Sequence[tuple[float, float]]


def bar_chart(title: str, unit: str, bars: Sequence[Bars], *, digits: int = 0) -> str:
    """Return horizontal bars, each with its number."""
    top = max(max(bar.ours, bar.theirs) for bar in bars)
    scale = (WIDTH - LEFT - 80) / top
    parts = _head(title, f"{unit}; longer is better")
    for at, bar in enumerate(bars):
        y = 62 + at * GROUP
        parts.append(_text(LEFT - 10, y + 20, bar.name, anchor="end"))
        for row, (kind, value) in enumerate((("a", bar.ours), ("b", bar.theirs))):
            bar_y, width = y + row * (BAR + 2), value * scale
            parts.append(f'<rect class="{kind}" x="{LEFT}" y="{bar_y}" width="{width:.1f}" height="{BAR}"/>')
            parts.append(_text(LEFT + width + 6, bar_y + 12, f"{value:,.{digits}f}", kind="quiet"))
    return _svg(parts, 62 + len(bars) * GROUP)


def line_chart(title: str, x_unit: str, y_unit: str, panels: Sequence[Lines]) -> str:
    """Return one panel for each pair of lines, beside each other. Each has a scale of its own."""
    parts = _head(title, f"{y_unit}; lower is better")
    width = WIDTH / len(panels)
    for at, lines in enumerate(panels):
        parts += _panel(lines, x_unit, left=at * width + MARGIN, right=(at + 1) * width - 8)
    return _svg(parts, BOTTOM + 44)


def _panel(lines: Lines, x_unit: str, *, left: float, right: float) -> list[str]:
    points = [*lines.ours, *lines.theirs]
    last, top = max(x for x, _ in points), _round_up(max(y for _, y in points))
    parts = []
    for step in range(TICKS + 1):
        y = BOTTOM - PLOT_HEIGHT * step / TICKS
        parts.append(f'<line class="grid" x1="{left:.1f}" x2="{right:.1f}" y1="{y:.1f}" y2="{y:.1f}"/>')
        parts.append(_text(left - 6, y + 4, f"{top * step / TICKS:,.4g}", kind="quiet", anchor="end"))
    for kind, line in (("b", lines.theirs), ("a", lines.ours)):
        drawn = [f"{left + x / last * (right - left):.1f} {BOTTOM - PLOT_HEIGHT * y / top:.1f}" for x, y in line]
        parts.append(f'<path class="{kind}" d="M{" L".join(drawn)}"/>')
    parts.append(_text(left, BOTTOM + 18, "0", kind="quiet"))
    shown = f"{last:,.0f}" if last >= 100 else f"{last:.3g}"
    parts.append(_text(right, BOTTOM + 18, f"{shown} {x_unit}", kind="quiet", anchor="end"))
    parts.append(_text((left + right) / 2, BOTTOM + 36, lines.name, anchor="middle"))
    return parts


def _head(title: str, unit: str) -> list[str]:
    """Return the title, and which colour is whose."""
    parts = [_text(0, 16, title, kind="title"), _text(0, 38, unit, kind="quiet")]
    for at, (kind, name) in enumerate(zip("ab", NAMES, strict=True)):
        x = WIDTH - 160 + at * 84
        parts.append(f'<rect class="{kind}" x="{x}" y="5" width="12" height="12"/>')
        parts.append(_text(x + 18, 16, name))
    return parts


def _text(x: float, y: float, text: str, *, kind: str = "", anchor: str = "start") -> str:
    return f'<text class="{kind}" x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{escape(text)}</text>'


def _round_up(value: float) -> float:
    """Return the next number of the kind 1, 2, 4 or 8 times a power of ten: four ticks divide it well."""
    power = 1e-3
    while True:
        for factor in (1, 2, 4, 8):
            if factor * power >= value:
                return factor * power
        power *= 10


def _svg(parts: list[str], height: float) -> str:
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height:.0f}" width="{WIDTH}" role="img">'
    return "\n".join([head, STYLE, *parts, "</svg>", ""])
