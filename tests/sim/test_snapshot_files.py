"""What can happen while a member saves a `.snap` file, and between that file and its WAL record."""

import pytest

from tests.sim.scripted import FOREVER_SECONDS, ScriptedRun, script
from tests.sim.steps import set_sync_seconds, terms, write_for

pytestmark = pytest.mark.slow

SNAPSHOT_COUNT = 12


def play(scenario):
    scenario = script(snapshot_count=SNAPSHOT_COUNT, pre_vote=True, check_quorum=True)(scenario)
    assert ScriptedRun(scenario, 0).find_fault() == ""


def hold_next_file(run, leader, member):
    """Write until the member hangs in saving a snapshot. Return its index."""
    member.snapshot_queue.hang(FOREVER_SECONDS)
    run.put(leader, SNAPSHOT_COUNT)
    run.wait(lambda: not member.snapshot_queue.is_idle)
    return member.server.snapshots.creator.last_index


def finish_file(run, member, index):
    member.snapshot_queue.hang(0.0)
    run.wait(lambda: index in member.disk.snapshots)


def recorded(member):
    return [record.index for record in member.disk.list_recorded()]


def test_the_log_does_not_wait_for_the_file():
    def scenario(run):
        leader, *_ = members = run.wait_idle()
        before = terms(members)
        index = hold_next_file(run, leader, leader)
        write_for(run, leader, 5)
        run.put(leader)
        assert terms(members) == before and index not in recorded(leader)
        finish_file(run, leader, index)
        run.wait(lambda: index in recorded(leader))

    play(scenario)


@pytest.mark.parametrize("seconds", [0.25, 0.6, 1.5])
def test_snapshots_on_slow_disks_cause_no_election(seconds):
    def scenario(run):
        leader, *followers = members = run.wait_idle()
        before = terms(members)
        set_sync_seconds(run, members, seconds)
        write_for(run, followers[0], 60, until=lambda: len(leader.disk.snapshots) > 2)
        assert len(leader.disk.snapshots) > 2 and terms(members) == before

    play(scenario)


@pytest.mark.parametrize("power", [False, True])
@pytest.mark.parametrize("is_leader", [False, True])
def test_a_crash_between_the_file_and_its_record(is_leader, power):
    def scenario(run):
        leader, follower, _ = run.wait_idle()
        member = leader if is_leader else follower
        index = hold_next_file(run, leader, member)
        run.put(leader, 3)
        finish_file(run, member, index)

        member = run.restart(member, power=power)

        assert member.server.recovered.snapshot.index < index
        run.wait(lambda: member.disk.find_start().index >= index)

    play(scenario)


@pytest.mark.parametrize("is_installed", [False, True])
def test_a_snapshot_of_the_leader_between_the_file_and_its_record(is_installed):
    def scenario(run):
        leader, follower, _ = run.wait_idle()
        raft, creator = follower.server.raft, follower.server.snapshots.creator
        index = hold_next_file(run, leader, follower)
        run.isolate(follower)
        run.put(leader, 3 * SNAPSHOT_COUNT)
        run.sleep(0.5)  # The leader compacts its log.
        run.reconnect()
        run.wait(lambda: raft.has_snapshot_pending)
        if is_installed:
            run.wait(lambda: not raft.has_snapshot_pending)
        follower.hang(1.0, with_store=False)

        finish_file(run, follower, index)
        run.wait(lambda: not (creator.is_busy or raft.has_snapshot_pending))

        received = follower.disk.find_start().index
        assert received > index and index not in recorded(follower)
        run.put(leader, SNAPSHOT_COUNT + 1)
        run.wait(lambda: follower.disk.find_start().index > received)
        run.restart(follower, power=True)

    play(scenario)
