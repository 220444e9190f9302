"""The run with empty founders passes, and finds planted bugs. That module is not compiled."""

import random

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.embed.settings.errors import AlreadyBootstrapped
from etcdkit.embed.start import founder_rules
from etcdkit.embed.start.founders import Founder
from etcdkit.embed.start.states import QuorumRead
from sim.runs.cluster import Run
from sim.runs.founding import run_founding
from sim.trace import Trace
from sim.world.clock import Schedule

# Far more than any of the bugs needs.
SEEDS_MAX = 300


def run(seed):
    schedule = Schedule()
    trace = Trace(schedule)
    run_founding(Run(seed).settings, random.Random(seed), schedule, trace)
    return trace


def take_silence_for_a_new_cluster(planned, peers):
    pass


async def trust_a_list_without_a_read(self, peer):
    return QuorumRead.UNSUPPORTED


def refuse_beside_any_cluster(planned, peers):
    if any(peer.members for peer in peers):
        raise AlreadyBootstrapped(planned.member_id)


async def never_end_the_read(self, peer):
    return QuorumRead.FAILED


def take_the_id_of_the_flags(planned, tickets):
    return planned.cluster_id


BUGS = [
    ("draw_cluster_id", take_the_id_of_the_flags, "under the ID of the missing volumes"),
    ("_check_all_answer", take_silence_for_a_new_cluster, "starts as a founder|with another ID than its peers"),
    ("_read", trust_a_list_without_a_read, "has lost its volume, and starts as a founder"),
    ("check_never_started", refuse_beside_any_cluster, "is refused at its first start"),
    ("_read", never_end_the_read, "not all founders serve"),
]


def test_no_member_starts_without_its_volume():
    counts = [run(seed).counts for seed in range(2, 102, 10)]

    assert all(sum(each[event] for each in counts) for event in ("files", "detach", "refuse", "attach"))


@pytest.mark.slow
@pytest.mark.sample
@pytest.mark.parametrize(("name", "bug", "fault"), BUGS, ids=[bug.__name__ for _, bug, _ in BUGS])
def test_a_planted_bug_is_found(monkeypatch, name, bug, fault):
    monkeypatch.setattr(founder_rules if hasattr(founder_rules, name) else Founder, name, bug)
    monkeypatch.setattr("sim.world.hosts.HEALING_SECONDS", 30.0)

    def search():
        for seed in range(2, 10 * SEEDS_MAX, 10):
            run(seed)

    with pytest.raises(InvariantError, match=fault):
        search()


def test_an_ordinary_seed_has_the_run(monkeypatch):
    async def refuse(self, waiter):
        raise AlreadyBootstrapped(1)

    monkeypatch.setattr(Founder, "wait", refuse)

    assert "is refused at its first start" in Run(2).find_fault()
