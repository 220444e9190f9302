"""Finds releases, and runs many scenarios on two of them."""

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
from tests.support.harness import clean_environment
from tests.support.reference import REPOSITORY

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


def compare_all(scenarios, previous, candidate, jobs, title="previous"):
    """Print a report for each scenario, and return the exit code. `title` is what the report calls `previous`."""
    folder, began_at, verdicts = Path(tempfile.mkdtemp(prefix="compare-")), time.monotonic(), []
    print(f"{title + ':':10} {previous.version} in {previous.programs}")
    print(f"candidate: {candidate.version} in {candidate.programs}")
    print(f"logs:      {folder}")
    print(f"The longest waits during/after the fault, in seconds: {title} -> candidate", flush=True)
    names = list(scenarios)
    Random(0).shuffle(names)  # mixes those that compute with those that wait
    pool = ProcessPoolExecutor(jobs or JOBS_PER_CORE * len(os.sched_getaffinity(0)))
    try:
        futures = [pool.submit(compare, name, scenarios[name], previous, candidate, folder) for name in names]
        for done in as_completed(futures):
            verdict, report = done.result()
            verdicts.append(verdict)
            print(report, flush=True)
    finally:
        pool.shutdown(cancel_futures=True)
    passes = all(verdict.passes for verdict in verdicts)
    counts = ", ".join(f"{count} {word}" for word, count in Counter(each.word for each in verdicts).most_common())
    print(f"{'passed' if passes else 'FAILED'}: {counts}, in {(time.monotonic() - began_at) / 60:.1f} minutes")
    return 0 if passes else 1
