"""When the members compare their data without a flag. tests/e2e/clusters/test_comparison.py has a real divergence."""

from dataclasses import replace

import pytest

from etcdkit.server.upkeep import comparison
from etcdkit.server.upkeep.maintenance import Maintenance
from etcdkit.server.upkeep.upkeep import Upkeep
from sim.world.peers import EXTRA_AGE_SECONDS
from tests.sim.scripted import ScriptedRun, script

SETTLE_SECONDS, INTERVAL_SECONDS = 1.0, 8.0


@pytest.fixture(autouse=True)
def short_times(monkeypatch):
    monkeypatch.setattr(comparison, "SETTLE_SECONDS", SETTLE_SECONDS)
    monkeypatch.setattr(comparison, "INTERVAL_SECONDS", INTERVAL_SECONDS)


def find_fault(scenario, **settings):
    return ScriptedRun(script(**settings)(scenario), 0).find_fault()


def last_of(member, other):
    return member.server.upkeep.comparison.outcomes[other.member_id]


def wait_compared(run, member, other):
    before = last_of(member, other)
    run.wait(lambda: last_of(member, other) != before)
    return last_of(member, other)


def test_the_leader_compares_at_intervals_and_after_a_member_has_come_back():
    def scenario(run):
        leader, follower, other = run.wait_idle()
        run.put(leader)
        first = wait_compared(run, leader, follower)
        second = wait_compared(run, leader, follower)
        assert INTERVAL_SECONDS <= second.began_at - first.began_at < INTERVAL_SECONDS + 1

        run.cluster.crash(follower.member_id, power=False)
        run.sleep(EXTRA_AGE_SECONDS + SETTLE_SECONDS)  # the simulator dates each connection back by that much
        follower = run.restart(follower)
        third = wait_compared(run, leader, follower)

        assert third.began_at - second.began_at < INTERVAL_SECONDS - 1
        assert not (first.differs or second.differs or third.differs)
        assert last_of(other, leader) == comparison.NOT_COMPARED

    assert find_fault(scenario) == ""


def test_a_costly_hash_makes_the_comparisons_rarer(monkeypatch):
    right_hash, hash_seconds = Maintenance.hash_kv, 0.1

    async def hash_kv(self, *arguments):
        self.hash_seconds_total += hash_seconds
        return await right_hash(self, *arguments)

    monkeypatch.setattr(Maintenance, "hash_kv", hash_kv)

    def scenario(run):
        leader, follower, _ = run.wait_idle()
        first = wait_compared(run, leader, follower)
        run.sleep(INTERVAL_SECONDS)
        assert wait_compared(run, leader, follower).began_at - first.began_at > 100 * hash_seconds > INTERVAL_SECONDS

    assert find_fault(scenario) == ""


def test_upstream_members_are_not_compared():
    def scenario(run):
        leader, follower, _ = run.wait_idle()
        run.sleep(4 * SETTLE_SECONDS)
        assert last_of(leader, follower) == comparison.NOT_COMPARED
        assert not leader.server.upkeep.maintenance.hash_steps_total

    assert find_fault(scenario, poses_as_upstream=True) == ""


@pytest.mark.parametrize("is_leader", [True, False])
def test_a_member_that_needs_space_is_compared_later(monkeypatch, is_leader):
    short = set()
    monkeypatch.setattr(Upkeep, "_needs_space", lambda self: self in short)

    def scenario(run):
        leader, follower, _ = run.wait_idle()
        member = leader if is_leader else follower
        short.add(member.server.upkeep)
        run.sleep(3 * SETTLE_SECONDS)
        assert last_of(leader, follower) == comparison.NOT_COMPARED
        assert not member.server.upkeep.maintenance.hash_steps_total

        short.clear()
        assert not wait_compared(run, leader, follower).differs

    assert find_fault(scenario) == ""


def test_a_former_leader_reports_a_difference_until_it_is_gone(monkeypatch):
    wrong, right_hash = set(), Maintenance.hash_kv

    async def hash_kv(self, *arguments):
        found = await right_hash(self, *arguments)
        return replace(found, hash=found.hash ^ 1) if self in wrong else found

    monkeypatch.setattr(Maintenance, "hash_kv", hash_kv)

    def scenario(run):
        leader, follower, other = run.wait_idle()
        wrong.add(follower.server.upkeep.maintenance)
        assert wait_compared(run, leader, follower).differs and not last_of(leader, other).differs
        run.put(leader)  # no alarm refuses it

        run.elect(other)
        wrong.clear()
        assert not wait_compared(run, leader, follower).differs

    assert find_fault(scenario) == ""
