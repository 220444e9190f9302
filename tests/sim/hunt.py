"""Look for planted bugs: `python -m tests.sim.hunt NAME` says which seed shows one, or ends with 1.

With `--rate SEEDS` it says how many of these seeds show it.

A process of its own, for a bug is planted by putting a wrong function into the place of a right one, and what mypyc
compiled cannot be changed. So this process takes every module from its `.py` file, whether or not there is a compiled
one beside it.
"""

from __future__ import annotations

import argparse
import sys
from dataclasses import replace

from etcdkit.base.stale_build import prefer_sources


def main() -> int:
    prefer_sources()
    from tests.sim.bugs import BUGS

    parser = argparse.ArgumentParser()
    parser.add_argument("name", choices=BUGS, metavar="NAME")
    parser.add_argument("--rate", type=int, metavar="SEEDS")
    parser.add_argument("--usual", action="store_true", help="without the script or settings that favor this bug")
    options = parser.parse_args()
    bug = BUGS[options.name]
    if options.usual:
        bug = replace(bug, world=None, script=None)
    if options.rate:
        print(sum(bool(bug.find_fault(seed)) for seed in range(options.rate)), "of", options.rate)
        return 0
    found = bug.hunt()
    print(found or "no seed shows it")
    return 0 if found else 1


if __name__ == "__main__":
    sys.exit(main())
