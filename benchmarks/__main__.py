"""The command line of the benchmark, `python -m benchmarks` or `make bench`; the results: RESULTS.md."""

import argparse
import os
import signal
import sys
import tempfile
from pathlib import Path
from types import FrameType
from typing import Final

from benchmarks import catalogue, manual, report
from benchmarks.disk import DiskWrites, find_obstacle
from benchmarks.everyday import Everyday
from benchmarks.full_size import tables
from benchmarks.full_size.scenario import KubernetesStore
from benchmarks.full_size.steps import STEPS
from benchmarks.go_clients import can_build_go_clients
from benchmarks.h2load import find_h2load
from benchmarks.machine import describe_machine
from benchmarks.member import (
    CURRENT_ETCD,
    DEBIAN_ETCD,
    OUR_FLAGS_VARIABLE,
    REFERENCE_VARIABLE,
    Contender,
    choose_contenders,
)
from benchmarks.postgresql import find_postgresql
from benchmarks.process import BenchError, end_all
from benchmarks.queues import QueueJobs
from benchmarks.runner import Run, run_all
from benchmarks.scenario import FLEET_CLIENTS, Scenario, Workbench

ROUNDS_DEFAULT: Final = 5
PARTS_TEXT: Final = " or ".join(manual.PARTS)
SERVERS: Final = {"ours": Contender.OURS, "etcd": Contender.ETCD}
EXIT_FAILED: Final = 1
EXIT_USAGE: Final = 2
# The shell's exit code for a program that SIGINT ended.
EXIT_INTERRUPTED: Final = 130


def main(arguments: list[str]) -> int:
    """Return the exit code: 0 if everything was measured, whether or not the targets are reached."""
    options = parse(arguments)
    if options.reference:
        os.environ[REFERENCE_VARIABLE] = options.reference
    elif options.write:  # the page has one reference
        os.environ[REFERENCE_VARIABLE] = str(CURRENT_ETCD)
    elif not DEBIAN_ETCD.exists():
        print("Debian's etcd 3.4.23 is left out: tools/clients.sh unpacks it", file=sys.stderr)
    os.environ[OUR_FLAGS_VARIABLE] = options.our_flags
    names = [name for name in options.only.split(",") if name]
    signal.signal(signal.SIGTERM, end_as_by_ctrl_c)
    try:
        check_can_write(options)
        scenarios = catalogue.select(list(catalogue.GROUPS) if options.write and not names else names)
        check_programs()
    except (ValueError, BenchError) as error:
        print(error, file=sys.stderr)
        return EXIT_USAGE
    try:
        with tempfile.TemporaryDirectory(prefix="bench-", dir=options.dir) as name:
            bench = Workbench(
                Path(name), quick=options.quick, fleet_clients=options.fleet_clients, storm_factor=options.storm_factor
            )
            if not (names or options.write):
                scenarios = leave_out_impossible(bench, scenarios)
            about = describe_machine(bench.folder)
            print("\n".join(about), flush=True)
            try:
                run = run_all(bench, scenarios, 1 if options.quick else options.rounds, SERVERS.get(options.server))
            finally:
                end_all()
    except KeyboardInterrupt:
        print("interrupted; everything that was started has ended", file=sys.stderr)
        return EXIT_INTERRUPTED
    show(run)
    show_stores(run, [one for one in scenarios if isinstance(one, KubernetesStore)])
    has_failed = any(result.failure for result in run.results)
    if options.write and not has_failed:
        manual.publish(run, about, options.only)
    has_missed = options.check and any(result.reached is False for result in run.results)
    return EXIT_FAILED if has_failed or has_missed else 0


def leave_out_impossible(bench: Workbench, scenarios: list[Scenario]) -> list[Scenario]:
    if find_postgresql() is None:
        print("the queue is left out: it needs PostgreSQL", file=sys.stderr)
        scenarios = [one for one in scenarios if not isinstance(one, QueueJobs)]
    if not can_build_go_clients():
        print("the everyday load and the disk writes are left out: they need Go", file=sys.stderr)
        return [one for one in scenarios if not isinstance(one, Everyday | DiskWrites)]
    if obstacle := find_obstacle(bench):
        print(f"the disk writes are left out: {obstacle}", file=sys.stderr)
        return [one for one in scenarios if not isinstance(one, DiskWrites)]
    return scenarios


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description="Ours and the real etcd, in turn.")
    parser.add_argument(
        "--only",
        default="",
        metavar="NAME,...",
        help="these rows; `put` means all that begin put-. "
        "The Kubernetes stores are small, medium, full, steady, 8gb, 16gb and 10m; "
        f"full-STEP is one of {', '.join(step.name for step in STEPS)}",
    )
    parser.add_argument("--server", choices=SERVERS, help="measure only this one")
    parser.add_argument("--fleet-clients", type=positive, default=FLEET_CLIENTS, metavar="N", help="default 2000")
    parser.add_argument("--storm-factor", type=positive, default=1, metavar="N", help="N times the 100 connections")
    parser.add_argument("--rounds", type=positive, default=ROUNDS_DEFAULT, metavar="N", help="default 5")
    parser.add_argument("--check", action="store_true", help="exit with 1 also if a row misses its target")
    parser.add_argument("--quick", action="store_true", help="one round of a fiftieth: shows that it works, no more")
    parser.add_argument(
        "--write", action="store_true", help=f"put the results into the manual; also with --only {PARTS_TEXT}"
    )
    parser.add_argument(
        "--reference", metavar="PATH", help="the `etcd` to compare with; default: 3.7.5 if built, else 3.5.1"
    )
    parser.add_argument(
        "--our-flags", default="", metavar="FLAGS", help="more flags for our members; {folder} is a member's folder"
    )
    parser.add_argument("--dir", metavar="FOLDER", help="where to make the temporary folder; a real disk, not a tmpfs")
    return parser.parse_args(arguments)


def positive(text: str) -> int:
    value = int(text)
    if value < 1:
        raise ValueError("less than one round")
    return value


def check_can_write(options: argparse.Namespace) -> None:
    """Raise ValueError if only a part is measured: the document must be one complete run."""
    if options.write and (
        options.quick or options.our_flags or options.server or options.only not in ("", *manual.PARTS)
    ):
        raise ValueError(f"--write wants all rows, or --only {PARTS_TEXT}; without --quick, --server, --our-flags")


def check_programs() -> None:
    """Report missing programs now, not after ten minutes."""
    for contender in choose_contenders():
        _ = contender.executable
    find_h2load()


def show(run: Run) -> None:
    print()
    print(report.plain(report.table(run)))
    for note in report.notes(run):
        print(f"* {note}")


def show_stores(run: Run, stores: list[KubernetesStore]) -> None:
    """Print the tables of the Kubernetes stores as Markdown, for RESULTS.md."""
    for store in stores:
        print(f"\n{store.scale.name}:\n\n{tables.steps_table(run, store)}")


def end_as_by_ctrl_c(number: int, frame: FrameType | None) -> None:
    raise KeyboardInterrupt


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
