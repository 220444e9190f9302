"""`make neighbours`: runs the rows, and prints each as it ends. Exits with 1 if one fails, and 2 if it cannot run."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

from benchmarks.go_clients import build_go_client
from benchmarks.member import REFERENCE_VARIABLE, REPOSITORY, Contender
from benchmarks.memory_limit import memory_limit
from benchmarks.neighbours.records import append_record
from benchmarks.neighbours.row_run import RowRun, RowVerdict
from benchmarks.neighbours.rows import ROWS, select
from benchmarks.process import BenchError, end_all
from benchmarks.storms import LIMIT_MIB

BUILD: Final = REPOSITORY / "build/neighbours"
COLUMNS: Final = ("row", "worst wait", "peak MiB", "elections", "turn", "no core", "work", "took", "verdict")
LINE: Final = "{:<24} {:<18} {:>8} {:>9} {:>9} {:>9}  {:<20} {:>6}  {}"


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.neighbours", epilog=f"rows: {', '.join(ROWS)}")
    parser.add_argument("rows", nargs="*", help="names, or words of names, such as `proxy` or `list-slow`")
    parser.add_argument("--programs", type=Path, default=Path(sys.executable).parent, help="a folder with `etcd`")
    parser.add_argument("--seconds", type=int, default=8, help="of load in each row; default 8")
    parser.add_argument("--half-core", action="store_true", help="limit each member to half a core")
    parser.add_argument("--logs", type=Path, default=BUILD, help="where to keep the logs of failed rows")
    parser.add_argument("--record", type=Path, metavar="FILE", help="append the results, for neighbours.chart")
    options = parser.parse_args(arguments)
    if options.seconds < 1:
        parser.error("--seconds must be at least 1")
    return options


def format_row(name: str, verdict: RowVerdict, seconds: float) -> str:
    return LINE.format(
        name,
        "{:.2f} s {}".format(*verdict.worst_wait) if verdict.worst_wait else "-",
        verdict.peak_bytes >> 20,
        "-" if verdict.elections is None else verdict.elections,
        *(f"<{bound * 1000:.0f} ms" if bound else "-" for bound in (verdict.turn_seconds, verdict.core_wait_seconds)),
        verdict.turn_work or "-",
        f"{seconds:.0f} s",
        "FAILED: " + "; ".join(verdict.faults) if verdict.faults else "ok",
    )


def run_table(options: argparse.Namespace) -> bool:
    """Return whether all rows have passed."""
    names = select(options.rows)
    os.environ[REFERENCE_VARIABLE] = str(options.programs / "etcd")
    with memory_limit(LIMIT_MIB << 20) as limit:
        if not limit.is_enforced:
            raise BenchError("cannot enforce a memory limit: that needs root, and a writable memory cgroup")
    cores = " and half a core" if options.half_core else ""
    conditions = f"three members with {LIMIT_MIB} MiB{cores} each, {options.seconds} s of load"
    print(f"{Contender.ETCD.executable}: {conditions}")
    program = build_go_client("neighbours/*.go", BUILD / "clients")
    options.logs.mkdir(parents=True, exist_ok=True)
    kept, passed = Path(tempfile.mkdtemp(prefix="logs-", dir=options.logs)), 0
    print(LINE.format(*COLUMNS), flush=True)
    for name in names:
        began, logs = time.monotonic(), kept / name
        logs.mkdir()
        # Not in /tmp: the files of a tmpfs would count as the members' memory.
        with tempfile.TemporaryDirectory(prefix="data-", dir=BUILD) as folder:
            row = RowRun(program, folder=Path(folder), logs=logs, seconds=options.seconds, half_core=options.half_core)
            verdict = row.run(ROWS[name])
        print(format_row(name, verdict, time.monotonic() - began), flush=True)
        if options.record:
            append_record(options.record, name, conditions, verdict)
        if not verdict.faults:
            shutil.rmtree(logs)
            passed += 1
    if passed == len(names):
        kept.rmdir()
    else:
        print(f"the logs of the failed rows are in {kept}")
    print(f"{passed} of {len(names)} rows passed")
    return passed == len(names)


def main(arguments: list[str]) -> int:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return 0 if run_table(parse(arguments)) else 1
    except (ValueError, OSError, BenchError) as error:
        print(error, file=sys.stderr)
        return 2
    finally:
        end_all()


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
