"""The run with --initial-root-password-file passes, and finds planted bugs. That module is not compiled."""

import random

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.embed.initial_root import InitialRoot
from etcdkit.embed.settings.errors import StartError
from sim.runs.cluster import Run
from sim.runs.initial_root import run_initial_root
from sim.trace import Trace
from sim.world.clock import Schedule

pytestmark = pytest.mark.slow(order=4)

# Far more than any of the bugs needs.
SEEDS_MAX = 150
is_due = InitialRoot._is_due
attempt = InitialRoot._attempt


def run(seed):
    schedule = Schedule()
    trace = Trace(schedule)
    run_initial_root(Run(seed).settings, random.Random(seed), schedule, trace)
    return trace


def find_fault(seed):
    try:
        run(seed)
    except (InvariantError, StartError) as error:
        return str(error)
    return ""


def take_root_as_a_sign_of_use(self):
    return is_due(self) and self._records.find_user(b"root") is None


def ignore_auth_disable(self):
    return not self._records.is_enabled()


async def trust_the_leader(self):
    return await attempt(self) or not self._server.raft.is_leader


def never_take_over(self):
    pass


async def keep_silent(self):
    pass


BUGS = [
    ("_is_due", take_root_as_a_sign_of_use, "cannot protect this cluster"),
    ("_is_due", ignore_auth_disable, "on again after `auth disable`"),
    ("_attempt", trust_the_leader, "serves anonymous clients"),
    ("_take_over_when_due", never_take_over, "not all members serve"),
    ("_report", keep_silent, "the warning is wrong"),
]


@pytest.mark.parametrize("seed", range(0, 12, 2))
def test_a_new_cluster_is_never_open_and_never_stuck(seed):
    assert run(seed).counts["step"]


@pytest.mark.sample
@pytest.mark.parametrize(("name", "bug", "fault"), BUGS, ids=[bug.__name__ for _, bug, _ in BUGS])
def test_a_planted_bug_is_found(monkeypatch, name, bug, fault):
    monkeypatch.setattr(InitialRoot, name, bug)
    monkeypatch.setattr("sim.runs.initial_root.HEALING_SECONDS", 20.0)
    if bug is never_take_over:  # found sooner if no fault changes the leader
        monkeypatch.setattr("sim.runs.initial_root.CHAOS_SECONDS", 0.0)

    # A bug can also do another harm, in an earlier seed.
    assert any(fault in find_fault(seed) for seed in range(0, 2 * SEEDS_MAX, 2))


def test_an_ordinary_seed_has_the_run(monkeypatch):
    async def serve_at_once(self):
        pass

    monkeypatch.setattr(InitialRoot, "run", serve_at_once)

    assert "serves anonymous clients" in Run(5).find_fault()
