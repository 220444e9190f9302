"""The table format: ASCII boxes for lists of members or endpoints, with centred headings and right-aligned cells.

    +----------+-------+
    | ENDPOINT | HASH  |
    +----------+-------+
    |      a:1 | 12345 |
    +----------+-------+

A cell longer than CELL_COLUMNS_MAX is wrapped between words into lines of similar length. A space at its end stays:
etcd's alarms end with one. etcd 3.7 draws the lines with box-drawing characters, and does not wrap.
"""

__lazy_modules__ = ["etcdkit.pb"]

from collections.abc import Sequence
from itertools import zip_longest
from typing import Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.cli.common.printer import rows
from etcdkit.cli.common.printer.base import EndpointHash, EndpointHealth, EndpointStatus, Printer, SnapshotStatus
from etcdkit.pb import rpc_pb2 as rpc

CELL_COLUMNS_MAX: Final = 30


class TablePrinter(Printer):
    """Prints the table format."""

    name = "table"

    def member_list(self, response: rpc.MemberListResponse) -> None:
        self._table(rows.MEMBER_HEADER, [rows.member_row(member) for member in response.members])

    def endpoint_health(self, found: Sequence[EndpointHealth]) -> None:
        self._table(rows.HEALTH_HEADER, [rows.health_row(item) for item in found])

    def endpoint_status(self, found: Sequence[EndpointStatus]) -> None:
        self._table(*rows.status_cells(found, self.behavior))

    def endpoint_hash_kv(self, found: Sequence[EndpointHash]) -> None:
        self._table(*rows.hash_cells(found, self.behavior))

    def snapshot_status(self, status: SnapshotStatus) -> None:
        self._table(*rows.snapshot_cells(status, self.behavior))

    def _table(self, header: Sequence[str], body: Sequence[Sequence[str]]) -> None:
        for line in table_lines(header, body, self.behavior):
            self.line(line)


def table_lines(header: Sequence[str], body: Sequence[Sequence[str]], behavior: Behavior = V3_5) -> list[str]:
    """Return the lines of a boxed table."""
    if behavior.draws_box_tables:
        return _box_lines(header, body)
    cells = [[wrap(cell) for cell in row] for row in body]
    widths = [len(title) for title in header]
    for row, texts in zip(cells, body, strict=True):
        for column, (lines_, text) in enumerate(zip(row, texts, strict=True)):
            # A wrapped cell keeps the width at which it was wrapped.
            widths[column] = max(widths[column], min(len(text), CELL_COLUMNS_MAX), *map(len, lines_))
    rule = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    titles = [_centre(title.upper(), width) for title, width in zip(header, widths, strict=True)]
    lines = [rule, _row(titles), rule]
    for row in cells:
        for at in range(max(map(len, row))):
            parts = [lines_[at] if at < len(lines_) else "" for lines_ in row]
            lines.append(_row([part.rjust(width) for part, width in zip(parts, widths, strict=True)]))
    return [*lines, rule]


def _box_lines(header: Sequence[str], body: Sequence[Sequence[str]]) -> list[str]:
    parts = [line for row in body for line in zip_longest(*(cell.strip().split("\n") for cell in row), fillvalue="")]
    widths = [max(map(len, column)) for column in zip(header, *parts, strict=True)]
    top, middle, bottom = (
        left + joint.join("─" * (width + 2) for width in widths) + right for left, joint, right in ("┌┬┐", "├┼┤", "└┴┘")
    )
    titles = _row([_centre(title.upper(), width) for title, width in zip(header, widths, strict=True)], "│")
    lines = [_row([part.rjust(width) for part, width in zip(line, widths, strict=True)], "│") for line in parts]
    return [top, titles, *([middle] if lines else []), *lines, bottom]


def _row(cells: Sequence[str], bar: str = "|") -> str:
    return bar + bar.join(f" {cell} " for cell in cells) + bar


def _centre(text: str, width: int) -> str:
    left = (width - len(text)) // 2
    return " " * left + text + " " * (width - len(text) - left)


def wrap(text: str) -> list[str]:
    """Wrap a text between words; no line is longer than CELL_COLUMNS_MAX or the longest word, whichever is longer."""
    words = [word for word in text.replace("\n", " ").split(" ") if word]
    if not words:
        return [""]
    if text[-1] == " ":
        words[-1] += " "
    limit = max(CELL_COLUMNS_MAX, *map(len, words))
    # cost[i]: the least sum of squared empty columns for the words from i on; the last line has no cost.
    cost: list[int] = [0] * (len(words) + 1)
    ends: list[int] = [len(words)] * (len(words) + 1)
    for start in range(len(words) - 1, -1, -1):
        best: int | None = None
        width = -1
        for end in range(start + 1, len(words) + 1):
            width += len(words[end - 1]) + 1
            if width > limit:
                break
            here = 0 if end == len(words) else (limit - width) ** 2 + cost[end]
            if best is None or here < best:
                best, ends[start] = here, end
        cost[start] = best or 0
    lines = []
    start = 0
    while start < len(words):
        lines.append(" ".join(words[start : ends[start]]))
        start = ends[start]
    return lines
