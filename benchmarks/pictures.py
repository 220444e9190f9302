"""Which results the charts of the manual and RESULTS.md show."""

from typing import Final

from benchmarks.charts import NAMES, Bars, bar_chart
from benchmarks.disk import SIDES, UNITS
from benchmarks.full_size.scenario import KubernetesStore
from benchmarks.full_size.tables import BOTH
from benchmarks.member import Contender
from benchmarks.panels import Panel, Rounds, describe_rounds, panel_chart
from benchmarks.runner import Result, Run

HEADLINE: Final = {
    "everyday-cpu": "everyday: CPU for an update",
    "everyday-pinned-cpu": "the same on one core",
    "everyday-p50": "everyday: latency, p50",
    "everyday-rss": "everyday: memory",
    "real-distance-follower": "5 ms apart: get at a follower",
    "real-txn-5": "transactions of 5 kB",
    "put-1x1": "puts, one at a time",
    "put-100x10": "puts, 1,000 at a time",
    "cluster-range": "reads, three members",
    "memory-keys": "memory, 1 M keys",
}


def draw(run: Run) -> str:
    """Return the chart, as SVG."""
    bars = [Bars(title, _advantage(run, name), 1.0) for name, title in HEADLINE.items()]
    return bar_chart("Beside etcd, on two cores", f"times as good as etcd, median of {rounds_of(run)}", bars, digits=2)


def _advantage(run: Run, name: str) -> float:
    """Return the ratio in the direction in which more is better."""
    result = run.result_named(name)
    assert result is not None and result.ratio
    return 1 / result.ratio if result.row.lower_is_better else result.ratio


def draw_disk(run: Run) -> str:
    panels = [
        Panel(unit, [[_values(result, one) for one in SIDES] for result in run.results if result.row.unit == unit])
        for unit in UNITS.values()
    ]
    labels = list(dict.fromkeys(result.row.title.partition(": ")[2] for result in run.results))
    names = (*NAMES, "etcd, batch interval 1 s")
    return panel_chart("What a member writes to its disk", rounds_of(run), labels, panels, names)


def draw_steps(run: Run, store: KubernetesStore) -> str:
    steps = [step for step in store.steps if step.unit == "s"]
    results = [result for step in steps for result in run.results if result.row == store.row_of(step)]
    panels = [
        Panel("duration, s", [[_values(result, one) for one in BOTH] for result in results]),
        Panel("longest update, ms", [[_longest_updates(result, one) for one in BOTH] for result in results]),
    ]
    title = f"{store.scale.pods:,} pods, under {store.scale.updates_per_second} updates a second"
    return panel_chart(title, rounds_of(run), [step.title for step in steps], panels)


def rounds_of(run: Run) -> str:
    """Count the samples: a long scenario runs fewer rounds than were asked for."""
    return describe_rounds(len(samples) for result in run.results for samples in result.samples.values() if samples)


def _values(result: Result, contender: Contender) -> Rounds:
    return Rounds([sample.value for sample in result.samples[contender]])


def _longest_updates(result: Result, contender: Contender) -> Rounds:
    values = [sample.longest_ms for sample in result.samples[contender] if sample.longest_ms is not None]
    return Rounds(values, "some failed" if result.failed(contender) else "")
