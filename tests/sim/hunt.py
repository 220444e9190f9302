"""Look for one planted bug: `python -m tests.sim.hunt NAME` says which seed shows it, or ends with 1.

A process of its own, for a bug is planted by putting a wrong function into the place of a right one, and what mypyc
compiled cannot be changed. So this process takes every module from its `.py` file, whether or not there is a compiled
one beside it.
"""

from __future__ import annotations

import sys
from typing import Final

from etcdkit.base.stale_build import prefer_sources

SEEDS_MAX: Final = 500


def main(name: str) -> int:
    prefer_sources()
    from etcdkit.sim.run import run_seed
    from tests.sim.bugs import BUGS

    bug = BUGS[name]
    with bug.planted():
        for seed in range(bug.first, bug.first + SEEDS_MAX):
            fault = run_seed(seed, faults=bug.faults, settings=bug.world(seed) if bug.world else None).fault
            if fault:
                print(f"seed {seed}: {fault}")
                return 0
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
