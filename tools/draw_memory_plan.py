"""Draws the memory plan as stacked bars for the manual: `python -m tools.draw_memory_plan`."""

from pathlib import Path
from typing import Final

from benchmarks.charts import WIDTH, draw_svg, draw_text
from etcdkit.base.host.memory_limit import default_budget_bytes
from etcdkit.base.host.memory_plan import MemoryPlan

PICTURE: Final = Path(__file__).resolve().parent.parent / "docs/internals/memory-plan.svg"
LIMITS_MIB: Final = (256, 512, 1024, 4096)
# One for each part. All are light, so dark figures are legible in both themes.
COLOURS: Final = ("#b0b0b0", "#d9d9d9", "#c9a7dc", "#f0a35e", "#4fb3d9", "#b3dff0", "#9ccf8f")
LEFT: Final = 84
TOP: Final = 54
BAR: Final = 28
ROW: Final = 38
DIGIT_WIDTH: Final = 9
LEGEND_LINES: Final = 4


def draw() -> str:
    shapes = [
        "<style>.inside { fill: #222 }</style>",
        draw_text(0, 16, "How a member divides its memory limit", kind="title"),
        draw_text(0, 38, "MiB, with the default budget; each bar is the whole limit", kind="quiet"),
    ]
    for at, limit_mib in enumerate(LIMITS_MIB):
        shapes += draw_bar(limit_mib, TOP + at * ROW)
    legend_top = TOP + len(LIMITS_MIB) * ROW + 4
    for at, (name, colour) in enumerate(zip(parts_of(LIMITS_MIB[0]), COLOURS, strict=True)):
        column, line = divmod(at, LEGEND_LINES)
        x, y = LEFT + column * 320, legend_top + line * 20
        shapes += [f'<rect fill="{colour}" x="{x}" y="{y}" width="12" height="12"/>', draw_text(x + 18, y + 11, name)]
    return draw_svg(shapes, legend_top + LEGEND_LINES * 20)


def parts_of(limit_mib: int) -> dict[str, int]:
    return MemoryPlan(default_budget_bytes(limit_mib << 20), limit_bytes=limit_mib << 20).parts


def draw_bar(limit_mib: int, y: int) -> list[str]:
    shapes = [draw_text(LEFT - 10, y + 19, f"{limit_mib:,} MiB", anchor="end")]
    x = float(LEFT)
    for size_bytes, colour in zip(parts_of(limit_mib).values(), COLOURS, strict=True):
        width, figure = (WIDTH - LEFT) * size_bytes / (limit_mib << 20), f"{size_bytes >> 20:,}"
        shapes.append(f'<rect fill="{colour}" x="{x:.1f}" y="{y}" width="{width:.1f}" height="{BAR}"/>')
        if width > DIGIT_WIDTH * len(figure):
            shapes.append(draw_text(x + width / 2, y + 19, figure, kind="inside", anchor="middle"))
        x += width
    return shapes


if __name__ == "__main__":
    PICTURE.write_text(draw())
