"""Which results the chart of docs/start/benchmarks.md shows."""

from __future__ import annotations

from typing import Final

from benchmarks.charts import Bars, bar_chart
from benchmarks.runner import Run

HEADLINE: Final = {
    "everyday-cpu": "everyday: CPU for an update",
    "everyday-p50": "everyday: latency, p50",
    "real-paced-rss": "paced: memory",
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
    return bar_chart("Beside etcd, on two cores", "times as good as etcd", bars, digits=2)


def _advantage(run: Run, name: str) -> float:
    """Return the ratio in the direction in which more is better."""
    result = run.result_named(name)
    assert result is not None and result.ratio
    return 1 / result.ratio if result.row.lower_is_better else result.ratio
