"""Runs the same faults on two releases. Fails if the candidate is clearly worse, or if a scenario cannot run."""

import argparse
import sys

from tests.compare.runner import JOBS_PER_CORE, compare_all, find_release
from tests.compare.scenarios import SCENARIOS, select
from tests.support.ours import ours_binary
from tools import releases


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

    return compare_all({name: SCENARIOS[name] for name in names}, previous, candidate, options.jobs)


if __name__ == "__main__":
    sys.exit(main())
