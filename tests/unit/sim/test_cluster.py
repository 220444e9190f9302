"""Members run, crash, join and leave."""

from dataclasses import replace

import pytest

from etcdkit.base.invariant import InvariantError
from sim.workloads.requests import ClientOperation, Put
from tests.unit.sim.worlds import CALM, Asker, make_cluster, wait_for_leader


def test_a_new_cluster_elects_a_leader() -> None:
    cluster = make_cluster()
    assert sorted(cluster.processes) == [1, 2, 3] and cluster.leader() is None
    leader = wait_for_leader(cluster)
    cluster.schedule.run_until(cluster.schedule.now + 1.0)
    assert {process.server.raft.leader_id for process in cluster.running()} == {leader}


def test_a_crashed_member_is_gone_until_it_starts_and_then_has_its_log() -> None:
    cluster = make_cluster()
    leader = wait_for_leader(cluster)
    cluster.schedule.run_until(cluster.schedule.now + 1.0)
    applied = cluster.processes[leader].server.raft.applied_index
    cluster.crash(leader, power=True)
    assert cluster.find(leader) is None and not cluster.ask(leader, ClientOperation(1, 0, Put(b"k", b"v"), 0))

    cluster.start(leader)
    process = cluster.processes[leader]
    assert process.incarnation == 4 and process.server.raft.last_index >= applied
    wait_for_leader(cluster)


def test_a_member_joins_and_a_removed_one_never_starts_again() -> None:
    cluster = make_cluster(replace(CALM, snapshot_count=3))
    leader = cluster.processes[wait_for_leader(cluster)]
    cluster.add_member(leader, is_learner=True)
    cluster.schedule.run_until(cluster.schedule.now + 5.0)
    [newcomer_id] = set(cluster.processes) - {1, 2, 3}
    newcomer = cluster.processes[newcomer_id]
    assert newcomer.server.raft.conf_state.learners == [newcomer_id]
    assert newcomer.server.raft.applied_index == cluster.history.last_index

    cluster.remove_member(leader, newcomer_id)
    cluster.schedule.run_until(cluster.schedule.now + 5.0)
    cluster.start(newcomer_id)
    assert newcomer_id in cluster.removed and cluster.find(newcomer_id) is None


def test_an_absent_member_is_a_member_that_never_starts() -> None:
    cluster = make_cluster()
    leader = cluster.processes[wait_for_leader(cluster)]
    cluster.add_member(leader, is_learner=False, is_absent=True)
    cluster.schedule.run_until(cluster.schedule.now + 3.0)
    assert len(leader.server.raft.conf_state.voters) == 4 and sorted(cluster.disks) == [1, 2, 3]


def test_a_refused_request_of_the_operator_is_only_noted() -> None:
    cluster = make_cluster()
    leader = cluster.processes[wait_for_leader(cluster)]
    cluster.promote_member(leader, 9)
    cluster.schedule.run_until(cluster.schedule.now + 1.0)
    assert (cluster.trace.counts["propose"], cluster.trace.counts["refuse"], cluster.trace.counts["done"]) == (1, 1, 0)


def test_a_wrong_answer_to_the_operator_ends_the_run() -> None:
    cluster = make_cluster()
    leader = cluster.processes[wait_for_leader(cluster)]

    async def answer() -> int:
        return 7

    cluster.ask_member(leader, "count", answer, lambda result: result == 7)
    cluster.schedule.run_until(cluster.schedule.now + 0.1)
    cluster.ask_member(leader, "count", answer, lambda result: result == 8)
    with pytest.raises(InvariantError, match="answered 'count' with 7"):
        cluster.schedule.run_until(cluster.schedule.now + 0.1)


def test_results_reach_the_client_that_asked() -> None:
    cluster = make_cluster()
    leader = wait_for_leader(cluster)
    asker = Asker(cluster)
    operation = asker.ask(leader, Put(b"k", b"v"))
    assert asker.told == [operation] and operation.revision == 2 and cluster.history.order == [1]
