"""60 seeds without a fault; the same seed twice is the same run, whatever the interpreter's hash seed is."""

import os
import subprocess
import sys
from collections import Counter

import pytest

from sim.__main__ import describe_failure
from sim.runner import run_seeds
from sim.runs.cluster import run_seed

pytestmark = pytest.mark.medium(order=1)

SEEDS = 60
DIGEST_SEEDS = (1, 2, 3, 5, 8)
PRINT_DIGESTS = f"""
from sim.runs.cluster import run_seed
print([run_seed(seed).digest for seed in {DIGEST_SEEDS}])
"""


# Half a minute on two idle processors; on busy ones it may take longer, and nothing in it waits.
@pytest.mark.slow(order=4)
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
    assert counts["version"] and counts["repair"]  # each in a tenth of the seeds


@pytest.mark.parametrize("seed", range(SEEDS, SEEDS + 5))
def test_a_few_further_seeds_find_no_fault(seed):
    """The part that is short enough for `make test`."""
    outcome = run_seed(seed)
    assert not outcome.fault, describe_failure(outcome)


@pytest.mark.slow(order=5)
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


@pytest.mark.slow
def test_seeds_differ() -> None:
    assert run_seed(1).digest != run_seed(2).digest
