"""60 seeds without a fault; the same seed twice is the same run, whatever the interpreter's hash seed is."""

from __future__ import annotations

import os
import subprocess
import sys
from collections import Counter
from dataclasses import replace

import pytest

from etcdkit.sim.__main__ import describe_failure
from etcdkit.sim.run import run_seed
from etcdkit.sim.runner import run_seeds
from etcdkit.sim.settings import MEMBERS
from tests.sim.server_bugs import changing

SEEDS = 60
DIGEST_SEEDS = (1, 2, 3, 5, 8)
PRINT_DIGESTS = f"""
from etcdkit.sim.run import run_seed
print([run_seed(seed).digest for seed in {DIGEST_SEEDS}])
"""


# Half a minute on two idle processors; on busy ones it may take longer, and nothing in it waits.
@pytest.mark.timeout(1200)
def test_no_seed_finds_a_fault() -> None:
    failures: list[str] = []
    counts: Counter[str] = Counter()
    for outcome in run_seeds(range(SEEDS)):
        counts.update(outcome.counts)
        if outcome.fault:
            failures.append(describe_failure(outcome))
    assert not failures, "\n".join(failures[:3])
    # The worlds were bad enough to mean something.
    for kind in ("crash", "pause", "cut", "storm", "slow", "install", "transfer", "propose", "event"):
        assert counts[kind] > SEEDS / 10, (kind, counts)


def test_a_seed_is_the_same_run_in_every_process() -> None:
    printed = []
    for hash_seed in ("1", "2"):
        done = subprocess.run(
            [sys.executable, "-c", PRINT_DIGESTS],
            env=os.environ | {"PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
        )
        printed.append(done.stdout)
    assert printed[0] == printed[1] == f"{[run_seed(seed).digest for seed in DIGEST_SEEDS]}\n"


def test_seeds_differ() -> None:
    assert run_seed(1).digest != run_seed(2).digest


def test_two_changes_of_members_at_once_can_cost_the_quorum() -> None:
    """As in etcd. Such a run is counted, and is no fault."""
    hasty = {"troubles": (MEMBERS,), "trouble_seconds": 0.05, "delay_seconds": 0.03, "chaos_seconds": 3.0, "clients": 1}
    outcomes = (run_seed(seed, settings=replace(changing(seed), **hasty)) for seed in range(300))

    outcome = next(each for each in outcomes if each.fault or "stranded" in each.counts)

    assert (outcome.fault, outcome.counts.get("stranded")) == ("", 1)


def test_a_new_member_that_a_slow_leader_does_not_know_yet_is_no_stranger() -> None:
    assert run_seed(8010).fault == ""


def test_a_member_that_has_not_compacted_an_empty_store_yet_is_not_called_corrupt():
    assert run_seed(135).fault == ""
