"""The Markdown table of a Kubernetes store, with one row for each step."""

from collections.abc import Iterable
from typing import Final

from benchmarks.full_size.scenario import KubernetesStore
from benchmarks.member import Contender
from benchmarks.report import NOTHING, format_figure, median_and_range
from benchmarks.runner import Result, Run

BOTH: Final = (Contender.OURS, Contender.ETCD)
STEP_HEADINGS: Final = (
    "step",
    "ours",
    "etcd",
    "ours/etcd",
    "failed updates",
    "longest update, ms",
    "CPU, s",
    "peak memory, MiB",
    "peak disk, MiB",
)


def steps_table(run: Run, store: KubernetesStore) -> str:
    return _markdown(STEP_HEADINGS, [_step_cells(result) for result in run.results if result.row in store.rows])


def _step_cells(result: Result) -> list[str]:
    sides = [result.samples[one] for one in BOTH]
    return [
        f"{result.row.title.partition(': ')[2]}, {result.row.unit}",
        *(median_and_range(result, one) for one in BOTH),
        "FAILED" if result.failure else format_figure(result.ratio),
        " / ".join(_highest([result.failed(one)]) for one in BOTH),
        " / ".join(_highest(sample.longest_ms for sample in side) for side in sides),
        " / ".join(_cpu_seconds(result, one) for one in BOTH),
        " / ".join(_highest(sample.anonymous_mib for sample in side) for side in sides),
        " / ".join(_highest(sample.disk_mib for sample in side) for side in sides),
    ]


def _cpu_seconds(result: Result, contender: Contender) -> str:
    microseconds = result.median_cpu_us(contender)
    return NOTHING if microseconds is None else format_figure(microseconds / 1e6)


def _highest(values: Iterable[float | None]) -> str:
    known = [value for value in values if value is not None]
    return f"{max(known):,.0f}" if known else NOTHING


def _markdown(headings: tuple[str, ...], lines: list[list[str]]) -> str:
    rule = ["---"] + ["---:"] * (len(headings) - 1)
    return "\n".join("| " + " | ".join(line) + " |" for line in [headings, rule, *lines])
