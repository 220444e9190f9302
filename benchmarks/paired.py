"""Measures a small difference between two builds, or the cost of a flag: `python -m benchmarks.paired --help`.

The speed of a shared machine changes by a fifth within seconds, so the rounds of `make bench` cannot show 3 %. Here
both members get their load at the same time, on the same core: a change slows both alike. The result is the ratio of
their requests per second of CPU time, so it does not show time that a member spends waiting.
"""

from __future__ import annotations

import argparse
import math
import os
import signal
import statistics
import sys
import tempfile
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

from benchmarks import catalogue
from benchmarks.__main__ import EXIT_FAILED, EXIT_INTERRUPTED, end_as_by_ctrl_c
from benchmarks.member import OUR_FLAGS_VARIABLE, REFERENCE_VARIABLE, Contender
from benchmarks.process import BenchError, end_all
from benchmarks.requests import H2loadReads, H2loadWrites
from benchmarks.scenario import Workbench

Requests = H2loadReads | H2loadWrites

SCENARIOS: Final[list[Requests]] = [*catalogue.PUTS, *catalogue.READS, catalogue.TXN]
ROWS: Final = {each.row.name: each for each in SCENARIOS}
# A round has this part of the row's requests.
REQUESTS_DIVISOR: Final = 2
# The sides take turns in starting first.
ORDERS: Final = ((Contender.OURS, Contender.ETCD), (Contender.ETCD, Contender.OURS))


def measure_round(bench: Workbench, scenario: Requests, order: Sequence[Contender]) -> float:
    """Return our requests per second of CPU time, divided by those of the reference."""
    scenario = replace(scenario, shape=replace(scenario.shape, requests=scenario.shape.requests // REQUESTS_DIVISOR))
    cores = sorted(os.sched_getaffinity(0))
    with ExitStack() as stack:
        benches = [Workbench(stack.enter_context(bench.fresh_folder()), quick=bench.quick) for _ in order]
        # Before the members, so that they stop first: after Ctrl-C that ends the loads, for which the pool waits.
        pool = stack.enter_context(ThreadPoolExecutor(len(order)))
        with running_on(cores[:1]):
            members = [stack.enter_context(bench.fresh_member(contender)) for contender in order]
        with running_on(cores[1:] or cores):
            samples = dict(zip(order, pool.map(scenario.measure_on, benches, members), strict=True))
    ours, reference = (samples[each][scenario.row.name].server_cpu_us for each in (Contender.OURS, Contender.ETCD))
    assert ours and reference
    return reference / ours


@contextmanager
def running_on(cores: Sequence[int]) -> Iterator[None]:
    """Threads and processes that are started in this block run only on these cores."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cores)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


def summarize(ratios: Sequence[float]) -> str:
    """Return the geometric mean of the ratios, with two standard errors to each side."""
    logarithms = [math.log(ratio) for ratio in ratios]
    mean, margin = statistics.mean(logarithms), 2 * statistics.stdev(logarithms) / math.sqrt(len(ratios))
    return f"{math.exp(mean):.3f} ({math.exp(mean - margin):.3f} to {math.exp(mean + margin):.3f})"


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.paired", description="Our rate / the reference's.")
    parser.add_argument("rows", nargs="+", choices=ROWS, metavar="ROW", help=", ".join(ROWS))
    parser.add_argument("--rounds", type=int, default=8, metavar="N", help="at least 2; default 8")
    parser.add_argument(
        "--reference", type=Path, default=Contender.OURS.executable, metavar="PATH", help="default: our own `etcd`"
    )
    parser.add_argument("--our-flags", default="", metavar="FLAGS", help="only for our side; {folder} is its folder")
    options = parser.parse_args(arguments)
    if options.rounds < 2:
        parser.error("--rounds must be at least 2: one round has no spread")
    return options


def main(arguments: list[str]) -> int:
    options = parse(arguments)
    os.environ[REFERENCE_VARIABLE] = str(options.reference)
    os.environ[OUR_FLAGS_VARIABLE] = options.our_flags
    signal.signal(signal.SIGTERM, end_as_by_ctrl_c)
    try:
        with tempfile.TemporaryDirectory(prefix="bench-") as folder:
            bench = Workbench(Path(folder))
            for name in options.rows:
                ratios = [measure_round(bench, ROWS[name], ORDERS[at % 2]) for at in range(options.rounds)]
                print(f"{name}: {summarize(ratios)}", flush=True)
    except BenchError as error:
        print(error, file=sys.stderr)
        return EXIT_FAILED
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED
    finally:
        end_all()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
