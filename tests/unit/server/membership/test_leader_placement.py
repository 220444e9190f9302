"""Where the leader is, in virtual time: who hands over, and that the lead does not go round in circles."""

from dataclasses import replace

import pytest

from sim.workloads.requests import Put
from tests.unit.sim.worlds import CALM, CLUSTERS, Asker, make_cluster, wait_for_leader

pytestmark = pytest.mark.slow

# Syncs take 5 ms.
SLOW = 20.0
LIMIT_SECONDS = 0.03


@pytest.fixture(autouse=True)
def end_clusters():
    yield
    while CLUSTERS:
        CLUSTERS.pop().end()


def led_by_first(**settings):
    cluster = make_cluster(replace(CALM, members=3, replay_seconds=0.0, **settings))
    cluster.schedule.run_until(0.5)
    cluster.processes[1].server.raft.campaign()
    cluster.processes[1].server.raft_loop.schedule()
    assert wait_for_leader(cluster) == 1
    cluster.asker = Asker(cluster)
    return cluster


def leaders_during(cluster, seconds, each_time=lambda leader: None):
    """Write five times a second; return the leaders in their order."""
    leaders, end = [cluster.leader().member_id], cluster.schedule.now + seconds
    while cluster.schedule.now < end:
        cluster.asker.ask(leaders[-1], Put(b"k", b"v"))
        leader = cluster.leader()
        if leader is not None and leader.member_id != leaders[-1]:
            leaders.append(leader.member_id)
        each_time(leaders[-1])
    return leaders


def slow_down(cluster, *members):
    for member, process in cluster.processes.items():
        process.sync_factor = SLOW if member in members else 1.0


def test_the_lead_goes_straight_to_the_member_without_the_flag():
    assert leaders_during(led_by_first(avoiding_leadership=(1, 2)), 10) == [1, 3]


def test_the_lead_stays_if_all_have_the_flag():
    assert leaders_during(led_by_first(avoiding_leadership=(1, 2, 3)), 10) == [1]


def test_the_lead_stays_until_the_better_voter_is_back():
    cluster = led_by_first(avoiding_leadership=(1, 2))
    cluster.crash(3, power=False)
    assert leaders_during(cluster, 5) == [1]

    cluster.start(3)

    assert leaders_during(cluster, 5) == [1, 3]


def test_a_voter_that_answers_but_lags_behind_is_not_tried():
    cluster = led_by_first(avoiding_leadership=(1, 2), is_disk_busy=True)
    leaders_during(cluster, 0.4)
    cluster.processes[3].hang(20.0, with_store=False)

    assert leaders_during(cluster, 6) == [1]
    # During a transfer, the leader would have dropped writes.
    assert cluster.leader().server.store.current_revision == 1 + len(cluster.operations)


@pytest.mark.parametrize("is_disk_busy", [False, True])
def test_a_leader_hands_over_after_seconds_of_a_slow_disk(is_disk_busy):
    cluster = led_by_first(slow_disk_handover_seconds=LIMIT_SECONDS, is_disk_busy=is_disk_busy)
    slow_down(cluster, 1)
    assert leaders_during(cluster, 3) == [1]
    slow_down(cluster)
    assert leaders_during(cluster, 3) == [1]

    slow_down(cluster, 1)

    assert len(leaders_during(cluster, 10)) == 2


def test_the_lead_stays_if_only_a_minority_is_faster():
    cluster = led_by_first(slow_disk_handover_seconds=LIMIT_SECONDS)
    slow_down(cluster, 1, 2)

    assert leaders_during(cluster, 15) == [1]


def test_the_flag_waits_for_disks_that_are_fast_enough_for_an_election():
    cluster = led_by_first(avoiding_leadership=(1,), is_disk_busy=True)
    term = cluster.leader().server.raft.term
    for process in cluster.processes.values():
        process.sync_factor = 300.0
    cluster.schedule.run_until(cluster.schedule.now + 30)
    assert [process.server.raft.term for process in cluster.running()] == [term] * 3

    slow_down(cluster)

    assert len(leaders_during(cluster, 12)) == 2


def test_a_leader_whose_disk_hangs_hands_over():
    cluster = led_by_first(slow_disk_handover_seconds=LIMIT_SECONDS, is_disk_busy=True)
    leaders_during(cluster, 1)

    cluster.processes[1].hang(30.0, with_store=True)

    assert len(leaders_during(cluster, 10)) == 2


def test_the_lead_stays_if_all_disks_are_slow():
    cluster = led_by_first(slow_disk_handover_seconds=LIMIT_SECONDS)
    slow_down(cluster, 1, 2, 3)

    assert leaders_during(cluster, 20) == [1]


def test_the_lead_does_not_come_back_if_each_disk_is_slow_only_while_it_leads():
    cluster = led_by_first(slow_disk_handover_seconds=LIMIT_SECONDS)

    assert sorted(leaders_during(cluster, 40, lambda leader: slow_down(cluster, leader))) == [1, 2, 3]


def test_a_slow_disk_counts_more_than_the_flag():
    cluster = led_by_first(slow_disk_handover_seconds=LIMIT_SECONDS, avoiding_leadership=(2, 3))
    slow_down(cluster, 1)

    assert len(leaders_during(cluster, 20)) == 2
