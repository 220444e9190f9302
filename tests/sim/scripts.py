"""Scripts for the planted bugs that random faults rarely show. They only cause faults: the simulator's checks judge."""

from etcdkit.raft.constants import MSG_APP_RESP, MSG_PROP, MSG_READ_INDEX_RESP
from etcdkit.sim.requests import ALL_KEYS, OK, AlarmCall, Delete, LeaseGrant, Put, Range, Renew, V2Call
from tests.sim.scripted import FOREVER_SECONDS, script

LEASE = 1
# Such a write has several sectors, and a few of them fill a segment of the WAL.
LARGE_BYTES = 1500


# -- raft


@script()
def two_candidates_in_one_term(run):
    _, first, second = run.wait_idle()
    run.isolate(first)
    run.campaign(first)
    run.elect(second)


@script()
def old_leader_returns_with_a_conflicting_entry(run):
    """After two elections, the first append that it gets begins behind that entry."""
    old, second, third = run.wait_idle()
    run.isolate(old)
    run.append(old, old)
    run.elect(second)
    run.elect(third)


# -- the WAL


def die_before_the_sync(run, leader, follower, *, power):
    """Return the follower's next process, and the put that it was writing."""
    follower.hang(FOREVER_SECONDS, with_store=False)
    operation = run.append(leader, follower)
    run.sleep(0.05)
    follower.disk_queue.interrupt(follower.wal, steps=1)
    return run.restart(follower, power=power), operation


@script(value_bytes=LARGE_BYTES)
def power_cuts_in_writes(run):
    for _ in range(8):  # Chance decides which sectors are lost.
        leader, follower, _ = run.wait_idle()
        die_before_the_sync(run, leader, follower, power=True)


@script(value_bytes=LARGE_BYTES)
def kill_in_a_write_then_power_cut(run):
    leader, follower, other = run.wait_idle()
    run.cluster.crash(other.member_id, power=False)
    # The new process publishes its name, and that entry would sync the log.
    with run.holding(lambda message: message.type == MSG_PROP):
        follower, operation = die_before_the_sync(run, leader, follower, power=False)
        run.wait(lambda: operation.outcome == OK)
    run.restart(follower, power=True)


@script(snapshot_count=4, catchup_entries=20)
def snapshot_while_a_replacing_write_waits(run):
    old, new, _ = run.wait_idle()
    run.sleep(0.5)
    old.backend.hang_until(FOREVER_SECONDS)
    run.put(old, 6)  # Its snapshot now waits for the store.
    run.sleep(0.1)
    run.isolate(old)
    run.append(old, old)  # It reaches the WAL, and will be replaced.
    run.sleep(0.05)
    old.hang(FOREVER_SECONDS, with_store=False)
    run.append(old, old)  # It blocks the disk.
    run.elect(new)
    run.reconnect()
    run.wait(lambda: old.server.raft.committed_index == new.server.raft.last_index)
    old.backend.hang_until(0.0)
    run.sleep(0.5)


@script(snapshot_count=8, catchup_entries=20, value_bytes=LARGE_BYTES)
def snapshot_while_an_older_hard_state_waits(run):
    leader, follower, _ = run.wait_idle()
    with run.holding(lambda message: message.type == MSG_APP_RESP) as held:
        for _ in range(10):
            run.append(leader, follower)
            run.sleep(0.05)
        first, *later = held
        follower.hang(FOREVER_SECONDS, with_store=False)
        run.append(leader, follower)  # It blocks the disk.
        run.deliver(first)
        run.wait(lambda: follower.server.raft.committed_index >= first.index)
        run.append(leader, follower)  # It waits, with that commit index.
        run.sleep(0.05)
        run.deliver(*reversed(later))
        run.sleep(0.5)
        follower.hang(0.0, with_store=False)
        run.sleep(0.5)
        run.restart(follower)


# -- reads


def read_beside_the_old_leader(run, old, reader, new):
    run.isolate(old, reader)
    run.elect(new)
    run.put(new)
    run.send(reader, Range(b"k"))
    run.sleep(0.5)


@script(members=5)
def old_leader_keeps_a_voter(run):
    old, voter, new, *_ = run.wait_idle()
    read_beside_the_old_leader(run, old, voter, new)


@script()
def old_leader_keeps_a_learner(run):
    voters = old, new, _ = run.wait_idle()
    run.cluster.add_member(old, is_learner=True)
    run.wait(lambda: len(run.cluster.processes) == 4)
    [learner] = [member for member in run.wait_idle() if member not in voters]
    read_beside_the_old_leader(run, old, learner, new)


@script()
def follower_of_the_new_leader_hears_only_the_old_one(run):
    old, new, follower = run.wait_idle()
    run.isolate(old)
    run.elect(new)
    operation = run.append(new, follower)
    run.cluster.network.cut.add((new.member_id, follower.member_id))  # It does not learn of the commit.
    run.wait(lambda: operation.outcome == OK)
    run.isolate(new)
    run.sleep(0.3)
    run.send(follower, Range(b"k"))
    run.sleep(0.3)


@script()
def read_confirmation_arrives_twice(run):
    leader, follower, _ = run.wait_idle()
    with run.holding(lambda message: message.type == MSG_READ_INDEX_RESP) as held:
        run.send(follower, Range(b"k"))
        run.wait(lambda: held)
    run.deliver(*held)
    run.isolate(follower)
    run.put(leader)
    run.send(follower, Range(b"k"))
    run.sleep(0.05)
    run.deliver(*held)
    run.sleep(0.05)


# -- the state machine


@script()
def reads_during_a_large_delete(run):
    members = run.wait_idle()
    for number in range(20):
        run.ask(members[0], Put(b"k%d" % number, b"v"))
    delete = run.send(members[0], Delete(ALL_KEYS, ALL_KEYS))
    while not delete.returned:
        for member in members:
            run.send(member, Range(b"k0", is_serializable=True))
        run.sleep(0.002)


@script()
def follower_applies_v2_expiry_late(run):
    leader, follower, _ = run.wait_idle()
    follower.loop.pause()
    for key, seconds in (("short", 1), ("long", 3)):
        run.ask(leader, V2Call("PUT", key, "v", "", run.schedule.wall_ns() + seconds * 10**9))
    run.sleep(2.0)
    run.ask(leader, V2Call("QGET", "long"))
    run.sleep(2.0)


# -- leases


@script()
def renewals_at_the_old_leader(run):
    old, new, _ = run.wait_idle()
    run.ask(old, LeaseGrant(LEASE, 2))
    run.sleep(1.2)
    run.ask(old, Renew(LEASE))  # A quorum confirms the leader, for one election timeout.
    run.isolate(old)
    run.elect(new)
    for _ in range(30):
        run.send(old, Renew(LEASE))
        run.sleep(0.1)


@script()
def one_late_renewal(run):
    leader, *_ = run.wait_idle()
    run.ask(leader, LeaseGrant(LEASE, 3))
    run.sleep(2.0)
    # With a fresh confirmation, the renewal does not wait. One that waits also extends the lease on arrival.
    run.ask(leader, Renew(LEASE + 1))
    run.ask(leader, Renew(LEASE))


# -- snapshots


def restart_until_installed(run, follower):
    run.sleep(0.5)  # The leader compacts its log.
    installs = run.trace.counts["install"]
    follower = run.restart(follower)
    run.wait(lambda: run.trace.counts["install"] > installs)
    return follower


@script(snapshot_count=4)
def lease_and_alarm_arrive_by_snapshot(run):
    leader, follower, _ = run.wait_idle()
    run.cluster.crash(follower.member_id, power=False)
    run.ask(leader, LeaseGrant(LEASE, 5))
    run.ask(leader, Put(b"leased", b"v", LEASE))
    run.put(leader, 10)
    run.ask(leader, AlarmCall(is_raised=True))
    restart_until_installed(run, follower)


@script(snapshot_count=20)
def follower_needs_a_snapshot_during_the_replay(run):
    leader, other, behind = run.wait_idle()
    run.cluster.crash(behind.member_id, power=False)
    for number in range(25):
        run.ask(leader, V2Call("PUT", "k", f"v{number}"))
    run.sleep(0.5)
    for member in map(run.restart, (leader, other)):
        server = member.server
        log = range(server.recovered.snapshot.index + 1, server.raft.last_index + 1)
        server.applier.slow_down(log, 6.0, member.loop.time)
    run.restart(behind)


@script(snapshot_count=4)
def power_cut_after_the_switch_to_a_received_database(run):
    leader, follower, _ = run.wait_idle()
    run.cluster.crash(follower.member_id, power=False)
    run.put(leader, 10)
    run.restart(restart_until_installed(run, follower), power=True)


# -- members


@script(pre_vote=True)
def learner_joins(run):
    """Another one is requested at the same time, through another member."""
    for member in run.wait_idle()[:2]:
        run.cluster.add_member(member, is_learner=True)
    run.wait(lambda: len(run.cluster.processes) > 3)


@script(strict_reconfig_check=True)
def voters_are_added_that_never_start(run):
    leader, *_ = run.wait_idle()
    for _ in range(3):
        run.cluster.add_member(leader, is_learner=False, is_absent=True)
        run.sleep(0.5)


# -- compaction


@script(auto_compaction_seconds=2.0)
def steady_writes(run):
    leader, *_ = run.wait_idle()
    for _ in range(25):
        run.put(leader)
        run.sleep(0.2)
