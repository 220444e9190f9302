"""One process of one member: recovery, snapshots, and what it refuses to start from."""

from dataclasses import replace

import pytest

from etcdkit.base.invariant import LogRefused
from etcdkit.pb.raft_values import Entry, HardState
from sim.workloads.requests import Put, Renew
from sim.world.cluster import SimulatedCluster
from sim.world.disk import fresh_disk
from sim.world.process import SimulatedProcess
from tests.unit.sim.worlds import CALM, Asker, make_cluster, wait_for_leader


def leave_behind(cluster: SimulatedCluster) -> tuple[SimulatedProcess, int]:
    """Stop a follower and write until the log does not reach back to it. Return the leader, and the follower's id."""
    leader = cluster.processes[wait_for_leader(cluster)]
    behind = next(member for member in cluster.processes if member != leader.member_id)
    cluster.crash(behind, power=False)
    asker = Asker(cluster)
    for number in range(40):
        asker.ask(leader.member_id, Put(b"k", b"%d" % number))
    return leader, behind


def test_a_follower_far_behind_gets_a_snapshot_and_starts_from_it() -> None:
    cluster = make_cluster(replace(CALM, snapshot_count=5))
    leader, behind = leave_behind(cluster)
    cluster.start(behind)
    cluster.schedule.run_until(cluster.schedule.now + 3.0)

    assert cluster.trace.counts["install"] == 1
    assert cluster.processes[behind].server.store.hash_kv() == leader.server.store.hash_kv()
    cluster.crash(behind, power=True)
    cluster.start(behind)
    assert cluster.processes[behind].server.recovered.snapshot.index > 5
    wait_for_leader(cluster)


def test_a_crash_between_the_record_of_a_snapshot_and_its_database_is_repaired_at_the_start() -> None:
    cluster = make_cluster(replace(CALM, snapshot_count=5, commit_seconds=0.05))
    leader, behind = leave_behind(cluster)
    cluster.start(behind)
    disk = cluster.disks[behind]
    assert cluster.schedule.run_until(cluster.schedule.now + 3.0, lambda: disk.find_start().index > 5)
    cluster.crash(behind, power=True)
    assert cluster.trace.counts["install"] == 0

    cluster.start(behind)
    assert cluster.processes[behind].server.store.current_revision == leader.server.store.current_revision
    cluster.schedule.run_until(cluster.schedule.now + 0.1)


def test_a_store_that_is_newer_than_its_log_is_refused() -> None:
    cluster = make_cluster()
    leader = wait_for_leader(cluster)
    cluster.schedule.run_until(cluster.schedule.now + 1.0)
    cluster.crash(leader, power=False)
    disk = cluster.disks[leader]
    disk.segments = fresh_disk([Entry(1, 1, 0, b"a")], HardState(1, 0, 1)).segments
    with pytest.raises(LogRefused, match="the store has applied index"):
        cluster.start(leader)


def test_a_renewal_is_answered_with_an_error_if_there_is_no_such_lease() -> None:
    cluster = make_cluster()
    leader = wait_for_leader(cluster)
    asker = Asker(cluster)
    operation = asker.ask(leader, Renew(7))
    assert operation.response == ("error", "LeaseNotFound")


def test_an_orderly_stop_ends_the_process_and_it_starts_again() -> None:
    cluster = make_cluster()
    leader = wait_for_leader(cluster)
    old = cluster.processes[leader]
    cluster.stop(leader)
    assert old.is_stopping
    cluster.schedule.run_until(cluster.schedule.now + 15.0)
    assert cluster.processes[leader].incarnation > old.incarnation
