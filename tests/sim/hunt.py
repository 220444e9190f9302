"""Look for planted bugs: `python -m tests.sim.hunt NAME` says which seed shows one, or ends with 1.

With `--rate SEEDS` it says how many seeds show it. Without a name, it answers one line for each that it reads.

A process of its own, for a bug is planted by putting a wrong function into the place of a right one, and what mypyc
compiled cannot be changed. So this process takes every module from its `.py` file, whether or not there is a compiled
one beside it.
"""

import argparse
import gc
import sys
from dataclasses import replace

from etcdkit.base.install.stale_build import prefer_sources


def main() -> int:
    prefer_sources()
    from tests.sim.bugs import BUGS

    gc.freeze()
    parser = argparse.ArgumentParser()
    parser.add_argument("name", choices=BUGS, metavar="NAME", nargs="?")
    parser.add_argument("--rate", type=int, metavar="SEEDS")
    parser.add_argument("--usual", action="store_true", help="without the script of this bug")
    options = parser.parse_args()
    status = 0
    for name in [options.name] if options.name else map(str.strip, sys.stdin):
        bug = replace(BUGS[name], script=None) if options.usual else BUGS[name]
        if options.rate:
            found = f"{sum(bool(bug.find_fault(seed)) for seed in bug.list_seeds(options.rate))} of {options.rate}"
        else:
            found = bug.hunt().replace("\n", " ")
        print(f"{name}: {found or 'no seed shows it'}", flush=True)
        status |= not found
    return status


if __name__ == "__main__":
    sys.exit(main())
