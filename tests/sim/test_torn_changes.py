"""A torn write keeps two membership changes, and loses the commit index after them."""

import pytest

from etcdkit.raft.constants import MSG_APP
from etcdkit.storage.wal.segment import SECTOR_BYTES
from sim.world import process
from tests.sim.scripted import FOREVER_SECONDS, ScriptedRun, script


def add_voter(run, leader):
    count = len(run.cluster.processes)
    run.cluster.add_member(leader, is_learner=False)
    run.wait(lambda: len(run.cluster.processes) > count)
    run.wait(lambda: all(member.client_urls for member in leader.server.membership.get_members()))
    run.sleep(0.5)


def catch_up_and_tear(run, leader, member_id, value):
    """Start the member, and cut off its first write in the entry with this value. Return its next process."""
    with run.holding(lambda message: message.type == MSG_APP):
        run.cluster.start(member_id)
        run.sleep(0.5)  # for the writes of its start
    member = run.cluster.find(member_id)
    member.hang(FOREVER_SECONDS, with_store=False)
    run.wait(lambda: member.server.raft.appended_index >= leader.server.raft.committed_index)
    run.sleep(0.05)
    member.disk_queue.interrupt(member.wal, steps=1)
    run.cluster.crash(member_id, power=False)
    data = member.disk.segments[-1].data
    cut = (data.index(value) // SECTOR_BYTES + 1) * SECTOR_BYTES
    data[cut:] = bytes(len(data) - cut)
    return run.restart(member)


@script(value_bytes=3 * SECTOR_BYTES)
def two_of_five_campaign(run):
    leader, torn, other = run.wait_idle()
    run.cluster.crash(torn.member_id, power=False)
    add_voter(run, leader)
    add_voter(run, leader)
    run.cluster.crash(other.member_id, power=False)
    put = run.ask(leader, run.new_put())
    torn = catch_up_and_tear(run, leader, torn.member_id, put.request.value)
    other = run.restart(other)
    run.isolate(torn, other)
    run.sleep(0.2)
    run.campaign(torn)
    run.sleep(1.0)


@pytest.mark.parametrize("seed", range(3))
def test_two_of_five_voters_elect_no_leader(seed):
    assert ScriptedRun(two_of_five_campaign, seed).find_fault() == ""


def test_they_do_if_the_start_trusts_the_hard_state(monkeypatch):
    monkeypatch.setattr(process, "complete_hard_state", lambda wal, stored, entries, snapshot_term: stored)

    assert "has membership changes at" in ScriptedRun(two_of_five_campaign, 0).find_fault()
