"""The command line of the sweep: `python -m benchmarks.sweep` or `make sweep`."""

import argparse
import re
import signal
import sys
import tempfile
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any, Final

from benchmarks.__main__ import EXIT_FAILED, EXIT_INTERRUPTED, end_as_by_ctrl_c, positive
from benchmarks.environments import CLIENT_REQUIREMENTS, python_with_client
from benchmarks.machine import describe_hardware, describe_python
from benchmarks.member import REPOSITORY
from benchmarks.process import end_all
from benchmarks.sweep import manual, report
from benchmarks.sweep.measure import Result, measure
from benchmarks.sweep.row import Lab, Row
from benchmarks.sweep.rows import TABLES
from benchmarks.sweep.shapes import Shape, draw_shape

TURNS_DEFAULT: Final = 3
QUICK_SCALE: Final = 0.02


def main(arguments: list[str]) -> int:
    """Return the exit code: 0 if all answers were right, whatever their cost."""
    options = parse(arguments)
    tables = [[row for row in table if options.only.search(row.name)] for table in TABLES]
    # The clients' rows come last. If a peer cannot be installed, say so before the others have taken their time.
    for client in CLIENT_REQUIREMENTS.keys() & {peer for table in tables for row in table for peer in row.peers}:
        python_with_client(client)
    shape = draw_shape(options.seed)
    shape = replace(shape, scale=(QUICK_SCALE if options.quick else shape.scale) * options.scale)
    signal.signal(signal.SIGTERM, end_as_by_ctrl_c)
    print(f"{shape}\n\n{report.heading()}", flush=True)
    results, begin = [], time.monotonic()
    try:
        # The rows with a peer come first, so a run that is interrupted near its end has the whole mean.
        for has_peer, table in product((True, False), tables):
            for result in measure_table([row for row in table if bool(row.peers) == has_peer], shape, options):
                results.append(result)
                print(report.row_line(result), flush=True)
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED
    finally:
        end_all()
        print("", *report.summary(results), f"It took {time.monotonic() - begin:.0f} s.", sep="\n")
    if options.write:
        machine = describe_hardware(Path(options.dir or tempfile.gettempdir()))
        manual.publish(results, [machine, describe_python(), str(shape)], REPOSITORY)
    return EXIT_FAILED if any(result.failure for result in results) else 0


def measure_table(rows: Sequence[Row[Any]], shape: Shape, options: argparse.Namespace) -> Iterator[Result]:
    """A failure may have left a shared member dead or changed, so the rows after it get new ones."""
    waiting = deque(rows)
    while waiting:
        with tempfile.TemporaryDirectory(prefix="sweep-", dir=options.dir) as folder, ExitStack() as stack:
            lab = Lab(Path(folder), options.ours.absolute(), stack)
            while waiting:
                row = waiting.popleft()
                result = measure(row, lab, shape, _count_turns(row, options))
                if result.failure or not waiting:
                    yield _close(stack, result)
                    break
                yield result


def _count_turns(row: Row[Any], options: argparse.Namespace) -> int:
    """A row without a peer shows only its growth, so it can be less exact."""
    return 1 if options.quick else max(options.turns - (not row.peers), 1)


def _close(stack: ExitStack, last: Result) -> Result:
    """Stop what the rows have shared. If a server has ended by itself, the last row fails with that."""
    try:
        stack.close()
    except Exception as error:
        return replace(last, seconds={}, failure=last.failure or f"a server of this row or an earlier one: {error}")
    return last


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.sweep", description="CPU time of each feature at two sizes, beside the fastest peer."
    )
    parser.add_argument("--seed", type=int, default=1, metavar="N", help="draws sizes and shapes; default 1")
    parser.add_argument("--only", type=row_pattern, default="", metavar="PATTERN", help="a regular expression for rows")
    parser.add_argument(
        "--ours",
        type=Path,
        default=Path(sys.executable).parent,
        metavar="FOLDER",
        help="the folder with python, etcd, etcdctl and etcdutl of another installation",
    )
    parser.add_argument(
        "--turns", type=positive, default=TURNS_DEFAULT, metavar="N", help="of a row with a peer; default 3"
    )
    parser.add_argument("--scale", type=positive, default=1, metavar="N", help="multiplies all sizes; default 1")
    parser.add_argument("--quick", action="store_true", help="one turn of a fiftieth: shows that it works, no more")
    parser.add_argument("--dir", metavar="FOLDER", help="where to make the temporary folder; a real disk, not a tmpfs")
    parser.add_argument("--write", action="store_true", help="put the results into SWEEP.md and the manual")
    options = parser.parse_args(arguments)
    if options.write and (options.quick or options.only.pattern or options.ours != parser.get_default("ours")):
        parser.error("--write wants all rows of this installation: no --quick, --only or --ours")
    return options


def row_pattern(text: str) -> re.Pattern[str]:
    try:
        pattern = re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    names = [row.name for table in TABLES for row in table]
    if not any(map(pattern.search, names)):
        raise argparse.ArgumentTypeError(f"no row matches; there are: {', '.join(names)}")
    return pattern


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
