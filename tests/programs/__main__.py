"""Runs other projects' programs through faults, on upstream and on etcdkit. Fails if they do worse on etcdkit."""

import argparse
import sys
from functools import partial

import pytest

from tests.compare.rounds import Release
from tests.compare.runner import JOBS_PER_CORE, compare_all, find_release
from tests.compare.scenarios import select
from tests.programs.faults import FAULTS, play
from tests.programs.libraries import prepare_go, prepare_jetcd, prepare_node
from tests.programs.patroni import prepare_patroni
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary

UPSTREAM = "3.5.37"
PROGRAMS = {
    "patroni-v3": partial(prepare_patroni, "etcd3"),
    "patroni-v2": partial(prepare_patroni, "etcd"),
    "jetcd": prepare_jetcd,
    "go": prepare_go,
    "node": prepare_node,
}


def prepare_scenarios(names):
    """Install only the programs that these scenarios need."""
    prepared, scenarios = {}, {}
    for name in names:
        program, fault = name.split("/")
        if program not in prepared:
            prepared[program] = PROGRAMS[program]()
        scenarios[name] = partial(play, running_program=prepared[program], fault=FAULTS[fault])
    return scenarios


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.programs", description=__doc__)
    parser.add_argument("patterns", nargs="*", help="parts of the names of scenarios, with * as a wildcard")
    parser.add_argument("--candidate", help="a git revision, or a directory with the programs; default: the checkout")
    parser.add_argument("--jobs", type=int, help=f"scenarios at a time; default: {JOBS_PER_CORE} for each core")
    parser.add_argument("--list", action="store_true", help="only print the names")
    options = parser.parse_args()
    try:
        names = select(options.patterns, [f"{program}/{fault}" for program in PROGRAMS for fault in FAULTS])
        if options.list:
            print(*names, sep="\n")
            return 0
        upstream = Release(go_etcd(UPSTREAM), UPSTREAM)
        candidate = find_release(options.candidate or ours_binary("etcd").parent)
        scenarios = prepare_scenarios(names)
    except (ValueError, RuntimeError, pytest.skip.Exception, pytest.fail.Exception) as error:
        parser.error(str(error))
    return compare_all(scenarios, upstream, candidate, options.jobs, title="upstream")


if __name__ == "__main__":
    sys.exit(main())
