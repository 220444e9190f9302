"""Measures a small difference between builds, or the cost of a flag: `python -m benchmarks.paired --help`.

The speed of a shared machine changes by a fifth within seconds, so the rounds of `make bench` cannot show 3 %. Here
both members get their load at the same time, on the same core: a change slows both alike. The result is the ratio of
their requests per second of CPU time, so it does not show time that a member spends waiting.

That needs a load that keeps a member busy. For the everyday load and for starts, the builds take turns instead.
Their disk writes are counted at the same time.
"""

import argparse
import math
import os
import shlex
import signal
import statistics
import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Final

from benchmarks import catalogue
from benchmarks.__main__ import EXIT_FAILED, EXIT_INTERRUPTED, end_as_by_ctrl_c
from benchmarks.disk import DiskWrites
from benchmarks.everyday import Everyday
from benchmarks.member import OUR_FLAGS_VARIABLE, REFERENCE_VARIABLE, Build, Contender, Program, check_executable
from benchmarks.process import BenchError, end_all
from benchmarks.requests import H2loadReads, H2loadWrites
from benchmarks.scenario import Workbench
from benchmarks.starts import Starts
from benchmarks.turns import TURNS, running_on, split_cores, take_turns

Requests = H2loadReads | H2loadWrites
Costs = Everyday | DiskWrites | Starts

SCENARIOS: Final[list[Requests]] = [*catalogue.PUTS, *catalogue.READS, catalogue.TXN]
ROWS: Final = {each.row.name: each for each in SCENARIOS}
IN_TURNS: Final[dict[str, Costs]] = {
    **{each.name: each for each in catalogue.EVERYDAY},
    "everyday-10": Everyday(title="everyday, 10 updates/s", updates_per_second=10),
    **{each.name: each for each in catalogue.DISK},
    "real-start": Starts(),
}
ROUNDS: Final = 8
# A round has this part of the row's requests.
REQUESTS_DIVISOR: Final = 2
# The sides take turns in starting first.
ORDERS: Final = ((Contender.OURS, Contender.ETCD), (Contender.ETCD, Contender.OURS))


def measure_round(bench: Workbench, scenario: Requests, order: Sequence[Contender]) -> float:
    """Return our requests per second of CPU time, divided by those of the reference."""
    scenario = replace(scenario, shape=replace(scenario.shape, requests=scenario.shape.requests // REQUESTS_DIVISOR))
    member_cores, client_cores = split_cores()
    with ExitStack() as stack:
        benches = [Workbench(stack.enter_context(bench.fresh_folder()), quick=bench.quick) for _ in order]
        # Before the members, so that they stop first: after Ctrl-C that ends the loads, for which the pool waits.
        pool = stack.enter_context(ThreadPoolExecutor(len(order)))
        with running_on(member_cores):
            members = [stack.enter_context(bench.fresh_member(contender)) for contender in order]
        with running_on(client_cores):
            samples = dict(zip(order, pool.map(scenario.measure_on, benches, members), strict=True))
    ours, reference = (samples[each][scenario.row.name].server_cpu_us for each in (Contender.OURS, Contender.ETCD))
    assert ours and reference
    return reference / ours


def compare_in_turns(bench: Workbench, scenario: Costs, programs: Sequence[Program], turns: int) -> None:
    """Print each program's mean cost, and its ratio to that of the last program."""
    for program in programs:
        check_executable(program.executable)
    if isinstance(scenario, DiskWrites):
        sides = scenario.measure_rounds(bench, programs, min(turns, scenario.rounds_max))
    else:
        sides = take_turns(bench, scenario.prepare, programs, turns)
    for row in scenario.rows:
        print(row.title)
        for program, side in zip(programs, sides, strict=True):
            pairs = list(zip(side[row.name], sides[-1][row.name], strict=True))
            # An idle member may write nothing.
            ratio = summarize([value / last for value, last in pairs]) if all(map(all, pairs)) else "no ratio"
            command = shlex.join([str(program.executable), *program.flags])
            print(f"{statistics.mean(side[row.name]):9.2f} {row.unit:3}  {ratio}  {command}", flush=True)


def summarize(ratios: Sequence[float]) -> str:
    """Return the geometric mean of the ratios, with two standard errors to each side."""
    logarithms = [math.log(ratio) for ratio in ratios]
    mean, margin = statistics.mean(logarithms), 2 * statistics.stdev(logarithms) / math.sqrt(len(ratios))
    return f"{math.exp(mean):.3f} ({math.exp(mean - margin):.3f} to {math.exp(mean + margin):.3f})"


def build(text: str) -> Build:
    path, *flags = shlex.split(text)
    return Build(Path(path).absolute(), flags)


def parse(arguments: list[str]) -> argparse.Namespace:
    names, in_turns = [*ROWS, *IN_TURNS], ", ".join(IN_TURNS)
    about = f"Our rate / the reference's. For {in_turns}: each build's cost / the last one's."
    parser = argparse.ArgumentParser(prog="python -m benchmarks.paired", description=about)
    parser.add_argument("rows", nargs="+", choices=names, metavar="ROW", help=", ".join(names))
    parser.add_argument(
        "--rounds",
        type=int,
        metavar="N",
        help=f"at least 2; default {ROUNDS}, or {TURNS} turns; at most 3 for the disk",
    )
    parser.add_argument(
        "--builds", nargs="+", type=build, metavar="'PATH FLAGS'", help="instead of ours and the reference"
    )
    parser.add_argument(
        "--reference", type=Path, default=Contender.OURS.executable, metavar="PATH", help="default: our own `etcd`"
    )
    parser.add_argument("--our-flags", default="", metavar="FLAGS", help="only for our side; {folder} is its folder")
    options = parser.parse_args(arguments)
    if options.builds and (options.our_flags or not IN_TURNS.keys() >= set(options.rows)):
        parser.error(f"--builds is only for {in_turns}, without --our-flags")
    if options.rounds is not None and options.rounds < 2:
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
                if name in IN_TURNS:
                    compare_in_turns(bench, IN_TURNS[name], options.builds or ORDERS[0], options.rounds or TURNS)
                    continue
                ratios = [measure_round(bench, ROWS[name], ORDERS[at % 2]) for at in range(options.rounds or ROUNDS)]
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
