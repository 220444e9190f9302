"""Rare runs that are right, and that a simpler check would report. Without its rule, each case must fail."""

import pytest

from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry
from etcdkit.raft.constants import MSG_APP, MSG_PROP
from etcdkit.state.members.change import remove_change
from etcdkit.state.mvcc.hash_kv import KvHash
from etcdkit.storage.wal.segment import SECTOR_BYTES
from sim.checks.agreement import SharedHistory
from sim.checks.rules.durability import DurabilityRules
from sim.runs.cluster import Run
from sim.workloads.requests import Compact, Delete
from sim.world import auto_join
from sim.world.auto_join import AutoJoinCluster
from sim.world.cluster import SimulatedCluster
from tests.sim import auto_join_scripts
from tests.sim.planting import Bug, Patch
from tests.sim.scripted import ScriptedRun, script
from tests.sim.steps import add_voter, catch_up_and_tear

pytestmark = pytest.mark.slow


@script()
def slow_leader_does_not_know_a_new_member_yet(run):
    leader, *_ = run.wait_idle()
    leader.hang(3.0, with_store=False)
    run.cluster.add_member(leader, is_learner=True)
    run.wait(lambda: len(run.cluster.processes) == 4)
    run._heal(run.cluster)  # Now, because the end of the script would end the hang.


@script(corruption_checks=True)
def follower_has_not_compacted_an_empty_store_yet(run):
    leader, follower, _ = run.wait_idle()
    run.ask(leader, Compact(run.ask(leader, run.new_put()).revision))  # Only later compactions have two hashes.
    revision = run.ask(leader, Delete(b"k")).revision
    run.wait_idle()
    with run.holding(lambda message: message.type == MSG_APP and message.to == follower.member_id):
        run.ask(leader, Compact(revision))
        run.sleep(4.0)  # Both periodic checks run.


@script(strict_reconfig_check=True)
def concurrent_member_additions_cost_the_quorum(run):
    """As upstream: each one is checked when it is requested, not when it is applied."""
    follower, leader, _ = run.wait_idle()
    run.elect(leader)  # A former leader is connected to all members.
    run.sleep(6.0)  # Members must have been connected for 5 s.
    with run.holding(lambda message: message.type == MSG_PROP) as held:
        for _ in range(3):
            run.cluster.add_member(follower, is_learner=False, is_absent=True)
            run.sleep(0.1)
    for message in held:
        run.deliver(message)
        run.sleep(0.2)


@script(members=5)
def acknowledged_entry_is_replaced_before_its_write(run):
    old, new, follower, *_ = run.wait_idle()
    with run.holding(lambda message: message.type == MSG_APP and message.term == old.server.raft.term) as first:
        run.append(old, old)
        run.sleep(0.05)
        run.isolate(old)
    with run.holding(lambda message: message.type == MSG_APP and message.to == follower.member_id) as second:
        follower.loop.pause()
        run.deliver(*[message for message in first if message.to == follower.member_id])
        run.elect(new)
        run.deliver(*second)
    follower.loop.resume()


def test_an_acknowledgement_may_leave_after_its_entry_was_replaced():
    assert ScriptedRun(acknowledged_entry_is_replaced_before_its_write, seed=0).find_fault() == ""


@script()
def leader_is_removed_during_the_probes(run):
    leader, *_ = run.wait_idle()
    change = remove_change(leader.member_id).SerializeToString()
    leader.server.raft_loop.propose(Entry(0, 0, ENTRY_CONF_CHANGE, change))  # A request would first hand over.
    run.wait(lambda: leader.server.raft.is_removed_leader)
    run.cluster.network.cut = {(other, leader.member_id) for other in run.cluster.processes}  # Nobody tells it yet.
    run._ask(run.cluster, leader.member_id, run.new_put())


def test_a_removed_leader_need_not_answer_a_probe():
    assert ScriptedRun(leader_is_removed_during_the_probes, seed=0).find_fault() == ""


@script(value_bytes=3 * SECTOR_BYTES)
def only_a_later_change_proves_a_removal(run):
    leader, torn, other = run.wait_idle()
    add_voter(run, leader)
    run.wait_idle()
    run.cluster.crash(torn.member_id, power=False)
    change = remove_change(other.member_id).SerializeToString()
    leader.server.raft_loop.propose(Entry(0, 0, ENTRY_CONF_CHANGE, change))
    run.sleep(0.5)
    count = len(run.cluster.processes)
    run.cluster.add_member(leader, is_learner=True)
    run.wait(lambda: len(run.cluster.processes) > count)
    put = run.ask(leader, run.new_put())
    run.isolate(catch_up_and_tear(run, leader, torn.member_id, put.request.value))
    run.sleep(0.5)


# For each script: its rule removed, and the false alarm.
CASES = {
    slow_leader_does_not_know_a_new_member_yet: (
        Patch(Run, "_is_led_by_newest", Run._is_led),
        "did not apply everything",
    ),
    only_a_later_change_proves_a_removal: (
        Patch(DurabilityRules, "_find_provable_commit", lambda self: self._durable.commit),
        "a restart knows only",
    ),
    follower_has_not_compacted_an_empty_store_yet: (
        Patch(KvHash, "agrees_with", lambda self, value: value == self.hash),
        "in peace",  # The CORRUPT alarm refuses the requests.
    ),
    concurrent_member_additions_cost_the_quorum: (
        Patch(SimulatedCluster, "has_lost_quorum_by_race", lambda self: False),
        "in peace",
    ),
    auto_join_scripts.founder_publishes_its_name_late: (
        Patch(auto_join, "_knows_all_names", lambda process: True),
        "know different members",
    ),
    auto_join_scripts.only_an_empty_learner_keeps_its_disk: (
        Patch(AutoJoinCluster, "_has_only_empty_learners", lambda self: False),
        "not all machines are voters",
    ),
    auto_join_scripts.all_disks_are_lost_after_a_vote: (
        Patch(SharedHistory, "forget_votes", lambda self: None),
        "voted in term",
    ),
}


@pytest.mark.parametrize("play", CASES, ids=lambda play: play.__name__)
def test_a_right_run_is_reported_only_without_its_rule(play):
    patch, false_alarm = CASES[play]

    assert ScriptedRun(play, seed=0).find_fault() == ""
    assert false_alarm in Bug(patch=patch, script=play).hunt()
