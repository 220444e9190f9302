"""What `etcdctl usage` and `etcdutl snapshot usage` share: the tally of their flags, progress, and the output."""

import json
import sys
from typing import Any

from etcdkit.base.go.text import hex_bytes, human_bytes, quote, to_bytes
from etcdkit.cli.common.exits import BAD_ARGS, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.printer.choice import check_format
from etcdkit.cli.common.printer.table import table_lines
from etcdkit.client.usage.tally import UsageReport, UsageRow, UsageTally


def make_tally(flags: ParsedFlags, prefix: bytes) -> UsageTally:
    """Return an empty tally. Raise Exit if a flag is wrong: before the long read, not after it."""
    depth, limit, delimiter = flags.integer("depth"), flags.integer("limit"), to_bytes(flags.string("delimiter"))
    if depth < 1:
        raise Exit(BAD_ARGS, "--depth must be at least 1")
    if limit < 0:
        raise Exit(BAD_ARGS, "--limit must not be negative")
    if not delimiter:
        raise Exit(BAD_ARGS, "--delimiter must not be empty")
    check_format(flags.string("write-out"), ("simple", "table", "json"))
    return UsageTally(prefix, depth=depth, delimiter=delimiter, rows_max=limit or sys.maxsize)


def print_report(report: UsageReport, format_: str, *, has_history: bool, is_hex: bool = False) -> None:
    names = [_show_name(row.name, is_hex=is_hex) for row in report.rows]
    lines = (
        _json_lines(report, names, has_history) if format_ == "json" else _lines(report, names, format_, has_history)
    )
    sys.stdout.buffer.write("".join(f"{line}\n" for line in lines).encode())


def _show_name(name: bytes, *, is_hex: bool) -> str:
    """Return a name as one word, with Go's escapes for all that cannot be seen."""
    if is_hex:
        return hex_bytes(name).decode()
    return quote(name)[1:-1].replace(" ", "\\x20")


def _json_lines(report: UsageReport, names: list[str], has_history: bool) -> list[str]:
    def sums(row: UsageRow) -> dict[str, Any]:
        old = {"old_revisions": row.old_revisions, "old_bytes": row.old_bytes} if has_history else {}
        return {"keys": row.keys, "bytes": row.size_bytes, **old}

    rows = [{"name": name, "is_key": row.is_key, **sums(row)} for name, row in zip(names, report.rows, strict=True)]
    rest = {"rows": report.rest_rows, **sums(report.rest)}
    fields = {"revision": report.revision, "rows": rows, "rest": rest, "total": sums(report.total)}
    return [json.dumps(fields, separators=(",", ":"))]


def _lines(report: UsageReport, names: list[str], format_: str, has_history: bool) -> list[str]:
    # These labels have spaces, so no name looks like them.
    named = list(zip(names, report.rows, strict=True))
    if report.rest_rows:
        named.append((f"{report.rest_rows} smaller", report.rest))
    named.append((f"total at revision {report.revision}", report.total))
    header = ["keys", "size", "share", *(["old revisions", "old size", "old share"] if has_history else []), "prefix"]
    body = [[*_cells(row, report.total, has_history), name] for name, row in named]
    if format_ == "table":
        return table_lines(header, body)
    body.insert(0, [title.upper() for title in header])
    widths = [max(len(row[column]) for row in body) for column in range(len(header) - 1)]
    return ["  ".join([*map(str.rjust, row[:-1], widths, strict=True), row[-1]]) for row in body]


def _cells(row: UsageRow, total: UsageRow, has_history: bool) -> list[str]:
    whole = row.size_bytes + row.old_bytes
    cells = [str(row.keys), human_bytes(row.size_bytes), _percent(whole, total.size_bytes + total.old_bytes)]
    if has_history:
        cells += [str(row.old_revisions), human_bytes(row.old_bytes), _percent(row.old_bytes, whole)]
    return cells


def _percent(part: int, whole: int) -> str:
    return f"{part / (whole or 1):.0%}"
