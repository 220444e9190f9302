"""The Markdown tables of the Kubernetes stores: the steps of each scale, and what a member needs at each scale."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from benchmarks.full_size.scenario import KubernetesStore
from benchmarks.full_size.steps import REST, STEPS, UNPAGED, Step
from benchmarks.member import Contender
from benchmarks.report import NOTHING, format_figure, median_and_range
from benchmarks.runner import Result, Run
from benchmarks.scenario import Sample

BOTH: Final = (Contender.OURS, Contender.ETCD)
STEP_HEADINGS: Final = (
    "step",
    "ours",
    "etcd",
    "ours/etcd",
    "failed updates",
    "longest update, ms",
    "peak memory, MiB",
    "peak disk, MiB",
)
PLANNING_HEADINGS: Final = (
    "cluster",
    "pods",
    "database",
    "memory at rest",
    "peak memory",
    "with lists without pages",
    "disk at rest",
    "peak disk",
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
        " / ".join(_highest(sample.anonymous_mib for sample in side) for side in sides),
        " / ".join(_highest(sample.disk_mib for sample in side) for side in sides),
    ]


def planning_table(run: Run, stores: list[KubernetesStore]) -> str:
    """Return the needs of one member of ours, in MiB. All steps of the stores must have run."""
    return _markdown(PLANNING_HEADINGS, [_planning_cells(run, store) for store in stores])


def _planning_cells(run: Run, store: KubernetesStore) -> list[str]:
    def samples_of(steps: Iterable[Step]) -> list[Sample]:
        rows = [store.row_of(step) for step in steps]
        return [sample for result in run.results if result.row in rows for sample in result.samples[Contender.OURS]]

    at_rest, every = samples_of([REST]), samples_of(STEPS)
    routine = samples_of(step for step in STEPS if step not in UNPAGED)
    return [
        store.scale.name,
        f"{store.scale.pods:,}",
        _highest(sample.value for sample in at_rest),
        *(_highest(sample.anonymous_mib for sample in samples) for samples in (at_rest, routine, every)),
        *(_highest(sample.disk_mib for sample in samples) for samples in (at_rest, every)),
    ]


def _highest(values: Iterable[float | None]) -> str:
    known = [value for value in values if value is not None]
    return f"{max(known):,.0f}" if known else NOTHING


def _markdown(headings: tuple[str, ...], lines: list[list[str]]) -> str:
    rule = ["---"] + ["---:"] * (len(headings) - 1)
    return "\n".join("| " + " | ".join(line) + " |" for line in [headings, rule, *lines])
