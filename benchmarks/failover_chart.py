"""Measures the latency of puts while the leader is stopped or killed, and draws it. Takes about a minute."""

import argparse
import signal
import sys
import tempfile
from pathlib import Path
from typing import Final

from benchmarks.charts import Point, Timeline, latency_chart
from benchmarks.failover import KILLED, STOPPED, WARM_UP_SECONDS, Failover, Fault, Put
from benchmarks.member import REPOSITORY, Contender
from benchmarks.process import BenchError, end_all
from benchmarks.scenario import Workbench

CHART: Final = REPOSITORY / "docs/benchmarks/failover.svg"
# Upstream's puts time out after 7 s.
SECONDS_AFTER: Final = 8.0
INTERVAL_SECONDS: Final = 0.1


def longest_of_intervals(puts: list[Put]) -> list[Point]:
    """Return a point for each interval in which puts ended: the longest one, and whether any failed."""
    intervals: dict[int, list[Put]] = {}
    for put in puts:
        intervals.setdefault(round((put.began + put.seconds) / INTERVAL_SECONDS), []).append(put)
    return [
        Point(number * INTERVAL_SECONDS, max(put.seconds for put in ended), any(put.has_failed for put in ended))
        for number, ended in sorted(intervals.items())
    ]


def measure(bench: Workbench, fault: Fault) -> Timeline:
    series = []
    for contender in (Contender.OURS, Contender.ETCD):
        puts = Failover(fault=fault, size=3).record(bench, contender, seconds_min=SECONDS_AFTER)
        longest, failed = max(put.seconds for put in puts), sum(put.has_failed for put in puts)
        print(f"{fault.name}, {contender.value}: longest put {longest:.3f} s, {failed} of {len(puts)} failed")
        series.append(longest_of_intervals(puts))
    return Timeline(f"seconds after the leader is {fault.title}", *series)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.failover_chart", description=__doc__)
    parser.add_argument("file", nargs="?", type=Path, default=CHART, help="default: the chart of the manual")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="bench-") as name:
        try:
            timelines = [measure(Workbench(Path(name)), fault) for fault in (STOPPED, KILLED)]
        except BenchError as error:
            sys.exit(str(error))
        finally:
            end_all()
    note = f"the longest put that ended in each {INTERVAL_SECONDS} s; logarithmic scale"
    options.file.write_text(latency_chart("Put latency during a failover", note, timelines, -WARM_UP_SECONDS))


if __name__ == "__main__":
    main()
