"""Runs the same faults on two releases. Fails if the candidate is clearly worse, or if a scenario cannot run."""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor, as_completed
from pathlib import Path
from random import Random

from tests.compare.rounds import Release, compare
from tests.compare.scenarios import select
from tests.ours import ours_binary
from tests.reference import REPOSITORY, clean_environment
from tools import releases

# A scenario mostly waits.
JOBS_PER_CORE = 2


def find_release(name):
    """`name` is a directory with the programs, or a git revision, which is installed."""
    programs = Path(name).absolute()
    if not (programs / "etcd").is_file():
        command = ["git", "rev-parse", "--quiet", "--verify", "--short=8", f"{name}^{{commit}}"]
        commit = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=False).stdout.strip()
        if not commit:
            raise ValueError(f"{name!r} is neither a directory with etcd nor a commit in the git history")
        command = [sys.executable, REPOSITORY / "tools/environment.py", "release", commit]
        programs = Path(subprocess.check_output(command, text=True).strip())
    printed = subprocess.check_output([programs / "etcd", "--version"], env=clean_environment(), text=True)
    return Release(programs, printed.partition("etcdkit release: ")[2].partition("\n")[0])


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.compare", description=__doc__)
    parser.add_argument("patterns", nargs="*", help="parts of the names of scenarios, with * as a wildcard")
    parser.add_argument(
        "--previous", help="a git revision, or a directory with the programs; default: the last release"
    )
    parser.add_argument("--candidate", help="the same; default: the checkout")
    parser.add_argument("--jobs", type=int, help=f"scenarios at a time; default: {JOBS_PER_CORE} for each core")
    parser.add_argument("--list", action="store_true", help="only print the names")
    options = parser.parse_args()
    try:
        names = select(options.patterns)
        if options.list:
            print(*names, sep="\n")
            return 0
        previous = find_release(options.previous or releases.COMMITS[releases.PREVIOUS])
        candidate = find_release(options.candidate or ours_binary("etcd").parent)
    except ValueError as error:
        parser.error(str(error))

    folder, began_at, verdicts = Path(tempfile.mkdtemp(prefix="compare-")), time.monotonic(), []
    print(f"previous:  {previous.version} in {previous.programs}")
    print(f"candidate: {candidate.version} in {candidate.programs}")
    print(f"logs:      {folder}")
    print("The longest waits during/after the fault, in seconds: previous -> candidate", flush=True)
    Random(0).shuffle(names)  # mixes those that compute with those that wait
    pool = ProcessPoolExecutor(options.jobs or JOBS_PER_CORE * len(os.sched_getaffinity(0)))
    try:
        for done in as_completed([pool.submit(compare, name, previous, candidate, folder) for name in names]):
            verdict, report = done.result()
            verdicts.append(verdict)
            print(report, flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    passes = all(verdict.passes for verdict in verdicts)
    counts = ", ".join(f"{count} {word}" for word, count in Counter(each.word for each in verdicts).most_common())
    print(f"{'passed' if passes else 'FAILED'}: {counts}, in {(time.monotonic() - began_at) / 60:.1f} minutes")
    return 0 if passes else 1


if __name__ == "__main__":
    sys.exit(main())
