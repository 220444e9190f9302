"""Puts a whole sweep into SWEEP.md, and its summary into the manual."""

import textwrap
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from benchmarks.report import write_document
from benchmarks.sweep import report
from benchmarks.sweep.measure import Result

# By the first word of a row's name.
INTERFACES: Final = {
    "gRPC": ("grpc", "tls", "auth", "cluster"),
    "JSON gateway": ("json",),
    "v2": ("v2",),
    "health and metrics": ("http",),
    "proxies": ("proxy",),
    "etcdctl": ("etcdctl",),
    "etcdutl": ("etcdutl",),
    "restarts and idling": ("member",),
    "Python clients": ("client", "async"),
}
LINE_WIDTH: Final = 120


def publish(results: Sequence[Result], about: Sequence[str], repository: Path) -> None:
    parts = [
        "# The sweep",
        "`make sweep ARGS=--write` writes this page; see [the method](README.md#the-sweep). "
        "A cell reads smaller / larger size.",
        "\n".join(f"- {line}" for line in about),
        *(textwrap.fill(line, LINE_WIDTH, break_on_hyphens=False) for line in report.summary(results)),
        "\n".join([report.heading(), *map(report.row_line, results)]),
    ]
    (repository / "benchmarks/SWEEP.md").write_text("\n\n".join(parts) + "\n")
    marked = f"<!-- begin of sweep -->\n\n{_means(results)}\n\n<!-- end of sweep -->"
    write_document(repository / "docs/start/benchmarks.md", marked)


def _means(results: Sequence[Result]) -> str:
    work = report.compared(results)
    groups = {
        name: [one for one in work if one.row.name.partition("-")[0] in words] for name, words in INTERFACES.items()
    }
    assert sum(map(len, groups.values())) == len(work), "a row belongs to no interface"
    groups |= {"**all of these**": work, "starts of processes": report.compared(results, starts=True)}
    lines = [f"| {name} | {len(group)} | {report.mean_ratio(group):.2f} |" for name, group in groups.items() if group]
    return "\n".join(["| interface | rows | ratio |", "|---|---:|---:|", *lines])
