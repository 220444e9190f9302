"""Charts of the results, as SVG for the documentation: bars side by side, and latency over time.

Bars begin at zero. Colours follow the reader's theme, light or dark. There are no scripts and no embedded fonts.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from math import log10
from typing import Final

WIDTH: Final = 760
LEFT: Final = 210  # for the names of the bars
BAR: Final = 15
GROUP: Final = 46
NAMES: Final = ("etcdkit", "etcd")
COLOURS: Final = ("a", "b", "c")  # classes of STYLE
# The latency axis: one label for each power of ten, from the bottom.
DECADES: Final = ("1 ms", "10 ms", "100 ms", "1 s", "10 s")
DECADE_HEIGHT: Final = 40
BOTTOM: Final = 225
AXIS_WIDTH: Final = 56

STYLE: Final = """<style>
text { font: 13px system-ui, sans-serif; fill: #333 }
.title { font-size: 15px; font-weight: 600 }
.quiet { fill: #777 }
.a { fill: #0b6e99 } .b { fill: #d9822b } .c { fill: #8a6d4f }
.fault { fill: #c62828 } .range { stroke: #333 }
@media (prefers-color-scheme: dark) {
  text { fill: #ddd } .quiet { fill: #999 }
  .a { fill: #4fb3d9 } .b { fill: #f0a35e } .c { fill: #b59b80 }
  .fault { fill: #ff8a80 } .range { stroke: #ddd }
}
</style>"""


@dataclass(frozen=True, slots=True)
class Bars:
    """A pair of bars: ours and etcd's."""

    name: str
    ours: float
    theirs: float


def bar_chart(title: str, unit: str, bars: Sequence[Bars], *, digits: int = 0) -> str:
    """Return horizontal bars, each with its number."""
    top = max(max(bar.ours, bar.theirs) for bar in bars)
    scale = (WIDTH - LEFT - 80) / top
    parts = draw_head(title, f"{unit}; longer is better")
    for at, bar in enumerate(bars):
        y = 62 + at * GROUP
        parts.append(draw_text(LEFT - 10, y + 20, bar.name, anchor="end"))
        for row, (kind, value) in enumerate((("a", bar.ours), ("b", bar.theirs))):
            bar_y, width = y + row * (BAR + 2), value * scale
            parts.append(f'<rect class="{kind}" x="{LEFT}" y="{bar_y}" width="{width:.1f}" height="{BAR}"/>')
            parts.append(draw_text(LEFT + width + 6, bar_y + 12, f"{value:,.{digits}f}", kind="quiet"))
    return draw_svg(parts, 62 + len(bars) * GROUP)


@dataclass(frozen=True, slots=True)
class Point:
    at_seconds: float
    latency_seconds: float
    has_failed: bool


@dataclass(frozen=True, slots=True)
class Timeline:
    """One panel of a latency chart."""

    name: str
    ours: Sequence[Point]
    theirs: Sequence[Point]


def latency_chart(title: str, note: str, timelines: Sequence[Timeline], first_seconds: float) -> str:
    """Return panels side by side. Points are not joined, so a time without any response stays empty."""
    parts = draw_head(title, note)
    width = WIDTH / len(timelines)
    for at, timeline in enumerate(timelines):
        parts += _panel(timeline, at * width + AXIS_WIDTH, width - AXIS_WIDTH - 14, first_seconds)
    return draw_svg(parts, BOTTOM + 46)


def _panel(timeline: Timeline, left: float, width: float, first_seconds: float) -> list[str]:
    last_seconds = max(point.at_seconds for point in (*timeline.ours, *timeline.theirs))

    def x_of(seconds: float) -> float:
        return left + width * (seconds - first_seconds) / (last_seconds - first_seconds)

    parts = [draw_text(left + width / 2, BOTTOM + 40, timeline.name, anchor="middle")]
    for at, label in enumerate(DECADES):
        line_y = BOTTOM - at * DECADE_HEIGHT
        parts.append(f'<path d="M{left:.0f} {line_y}h{width:.0f}" stroke="#888" opacity=".3"/>')
        parts.append(draw_text(left - 6, line_y + 4, label, kind="quiet", anchor="end"))
    for second in range(int(last_seconds) + 1):
        parts.append(draw_text(x_of(second), BOTTOM + 18, str(second), kind="quiet", anchor="middle"))
    for kind, points in (("b", timeline.theirs), ("a", timeline.ours)):
        longest = max(points, key=lambda point: point.latency_seconds, default=None)
        for point in points:
            x, y = x_of(point.at_seconds), BOTTOM - DECADE_HEIGHT * max(0, log10(1000 * point.latency_seconds))
            parts.append(f'<circle class="{kind}" cx="{x:.0f}" cy="{y:.0f}" r="{4 if point is longest else 2}"/>')
            if point is longest:
                outcome = "puts failed" if any(each.has_failed for each in points) else "no errors"
                shift, anchor = (9, "start") if x < left + width / 2 else (-9, "end")
                label = f"{point.latency_seconds:.2f} s, {outcome}"
                parts.append(draw_text(x + shift, y - 10, label, kind=kind, anchor=anchor))
    return parts


def draw_head(title: str, unit: str, names: Sequence[str] = NAMES) -> list[str]:
    """Return the title, and which colour is whose."""
    parts = [draw_text(0, 16, title, kind="title"), draw_text(0, 38, unit, kind="quiet")]
    for at, (kind, name) in enumerate(zip(COLOURS, names, strict=False)):
        x = WIDTH - 48 - 7 * len(names[-1]) - (len(names) - 1 - at) * 84
        parts.append(f'<rect class="{kind}" x="{x}" y="5" width="12" height="12"/>')
        parts.append(draw_text(x + 18, 16, name))
    return parts


def draw_text(x: float, y: float, text: str, *, kind: str = "", anchor: str = "start") -> str:
    return f'<text class="{kind}" x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}">{escape(text)}</text>'


def draw_svg(parts: list[str], height: float) -> str:
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height:.0f}" width="{WIDTH}" role="img">'
    return "\n".join([head, STYLE, *parts, "</svg>", ""])
