"""Which results the charts of docs/benchmarks.md show."""

from __future__ import annotations

from typing import Final

from benchmarks.charts import Bars, Lines, bar_chart, line_chart
from benchmarks.large import PAGE_ROWS
from benchmarks.member import Contender
from benchmarks.runner import Run

THROUGHPUT: Final = {
    "put-100x1": "puts, 100 clients",
    "put-100x10": "puts, 1,000 at a time",
    "txn": "transactions",
    "range-linearizable": "linearizable reads",
    "cluster-put-100x10": "puts, three members",
    "tls-put": "puts over TLS",
}
# Those that were measured are drawn; the chart needs a run of `real`.
HEADLINE: Final = {
    "real-paced-cpu": "paced: CPU for a request",
    "real-paced-p50": "paced: latency, p50",
    "real-paced-p99": "paced: latency, p99",
    "real-paced-idle": "paced: idle CPU",
    "real-paced-rss": "paced: memory",
    "real-txn-5": "transactions of 5 kB",
    "real-txn-500": "transactions of 500 kB",
    "real-list-5": "list of values of 5 kB",
    "put-1x1": "puts, one at a time",
    "put-100x10": "puts, 1,000 at a time",
    "cluster-range": "reads, three members",
    "memory-keys": "memory, 1 M keys",
}
LATENCY: Final = {"compact": "compaction", "snapshot": "snapshot", "defrag": "defragmentation"}


def draw(run: Run) -> dict[str, str]:
    """Return the charts that can be drawn from the results, by file name."""
    charts = {}
    if any(_has_both(run, name) for name in HEADLINE if name.startswith("real-")):
        bars = [Bars(title, _advantage(run, name), 1.0) for name, title in HEADLINE.items() if _has_both(run, name)]
        charts["headline.svg"] = bar_chart("Beside etcd, on two cores", "times as good as etcd", bars, digits=2)
    if all(_has_both(run, name) for name in THROUGHPUT):
        bars = [
            Bars(title, _median(run, name, Contender.OURS), _median(run, name, Contender.ETCD))
            for name, title in THROUGHPUT.items()
        ]
        charts["throughput.svg"] = bar_chart("Requests a second on two cores", "requests a second", bars)
    if all(_has_both(run, f"large-{name}-longest") for name in LATENCY):
        panels = [
            Lines(
                title,
                _curve(run, f"large-{name}-longest", Contender.OURS),
                _curve(run, f"large-{name}-longest", Contender.ETCD),
            )
            for name, title in LATENCY.items()
        ]
        title = "Puts while a store of 1 M keys is maintained"
        charts["latency.svg"] = line_chart(title, "s", "longest put at each moment, in ms", panels)
        pages = Lines("keys in the store", _pages(run, Contender.OURS), _pages(run, Contender.ETCD))
        charts["pages.svg"] = line_chart("One page of 500 keys of a long list", "keys", "ms", [pages])
    return charts


def _has_both(run: Run, name: str) -> bool:
    result = run.result_named(name)
    return result is not None and result.failure is None and result.ratio is not None


def _advantage(run: Run, name: str) -> float:
    """Return the ratio in the direction in which more is better."""
    result = run.result_named(name)
    assert result is not None and result.ratio
    return 1 / result.ratio if result.row.lower_is_better else result.ratio


def _median(run: Run, name: str, contender: Contender) -> float:
    result = run.result_named(name)
    median = None if result is None else result.median(contender)
    assert median is not None
    return median


def _curve(run: Run, name: str, contender: Contender) -> tuple[tuple[float, float], ...]:
    """Return the curve of the round with the median."""
    result = run.result_named(name)
    assert result is not None
    ranked = sorted(result.samples[contender], key=lambda sample: sample.value)
    return ranked[(len(ranked) - 1) // 2].curve


def _pages(run: Run, contender: Contender) -> list[tuple[float, float]]:
    return [(keys, _median(run, row.name, contender)) for keys, row in PAGE_ROWS.items()]
