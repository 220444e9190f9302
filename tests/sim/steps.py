"""Steps and measurements that several scripts share."""

from etcdkit.pb.raft_values import Entry
from etcdkit.raft.constants import MSG_APP
from etcdkit.storage.wal.segment import SECTOR_BYTES
from sim.workloads.requests import OK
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


def play(scenario, members=3, check_quorum=True):
    scenario = script(members=members, pre_vote=True, check_quorum=check_quorum)(scenario)
    assert ScriptedRun(scenario, 0).find_fault() == ""


def set_sync_seconds(run, members, seconds):
    for member in members:
        member.sync_factor = seconds / run.settings.sync_seconds


def write_for(run, member, seconds, until=lambda: False):
    """Keep the disks busy, so that each write also waits for the one before it."""
    end = run.schedule.now + seconds
    while run.schedule.now < end and not until():
        if member.server.raft.accepts_proposals:
            member.server.raft.propose([Entry()])
        member.server.raft_loop.schedule()
        run.sleep(0.2)


def terms(members):
    return [member.server.raft.term for member in members]


def seconds_until_ok(run, *operations):
    began = run.schedule.now
    run.wait(lambda: all(operation.outcome == OK for operation in operations))
    return run.schedule.now - began
