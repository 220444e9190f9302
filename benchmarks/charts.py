"""A chart of the results, as SVG for the documentation: bars side by side.

The axis begins at zero. Colours follow the reader's theme, light or dark. It has no scripts, and no fonts of its own.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from typing import Final

WIDTH: Final = 760
LEFT: Final = 210  # for the names of the bars
BAR: Final = 15
GROUP: Final = 46
NAMES: Final = ("etcdkit", "etcd")

STYLE: Final = """<style>
text { font: 13px system-ui, sans-serif; fill: #333 }
.title { font-size: 15px; font-weight: 600 }
.quiet { fill: #777 }
.a { fill: #0b6e99 } .b { fill: #d9822b }
@media (prefers-color-scheme: dark) {
  text { fill: #ddd } .quiet { fill: #999 }
  .a { fill: #4fb3d9 } .b { fill: #f0a35e }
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
    parts = _head(title, f"{unit}; longer is better")
    for at, bar in enumerate(bars):
        y = 62 + at * GROUP
        parts.append(_text(LEFT - 10, y + 20, bar.name, anchor="end"))
        for row, (kind, value) in enumerate((("a", bar.ours), ("b", bar.theirs))):
            bar_y, width = y + row * (BAR + 2), value * scale
            parts.append(f'<rect class="{kind}" x="{LEFT}" y="{bar_y}" width="{width:.1f}" height="{BAR}"/>')
            parts.append(_text(LEFT + width + 6, bar_y + 12, f"{value:,.{digits}f}", kind="quiet"))
    return _svg(parts, 62 + len(bars) * GROUP)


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


def _svg(parts: list[str], height: float) -> str:
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height:.0f}" width="{WIDTH}" role="img">'
    return "\n".join([head, STYLE, *parts, "</svg>", ""])
