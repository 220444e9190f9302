"""Leadership and leases across the range of slow disks and links, in virtual time. Each delay varies by half."""

import pytest

from etcdkit.raft.constants import MSG_TIMEOUT_NOW
from sim.workloads.requests import OK, LeaseGrant, Renew
from tests.sim.scripted import FOREVER_SECONDS
from tests.sim.steps import play, seconds_until_ok, set_sync_seconds, terms, write_for

pytestmark = pytest.mark.slow(order=5)


def has_leader(members):
    rafts = [member.server.raft for member in members]
    return any(raft.is_leader and raft.applied_term == raft.term for raft in rafts)


@pytest.mark.parametrize("seconds", [0, 0.05, 0.25, 0.6, 1.5])
@pytest.mark.parametrize(("members", "fast"), [(3, 0), (3, 1), (5, 2)])
def test_a_frozen_leader_hands_over_to_slow_disks(members, fast, seconds):
    def scenario(run):
        leader, *followers = run.wait_idle()
        run.ask(leader, LeaseGrant(1, 20))
        set_sync_seconds(run, followers[fast:], seconds)
        leader.hang(FOREVER_SECONDS, with_store=True)
        write_for(run, followers[0], 2 + 30 * seconds, until=lambda: has_leader(followers))
        assert has_leader(followers)
        run.ask(followers[0], Renew(1))

    play(scenario, members=members)


@pytest.mark.parametrize("round_trip_seconds", [0.05, 0.25, 0.6, 1.5])
def test_a_frozen_leader_hands_over_unless_links_are_too_slow_for_a_successor(round_trip_seconds):
    def scenario(run):
        leader, *followers = run.wait_idle()
        for share in (0.25, 0.5):  # in one step, the gap between responses would depose the leader
            run.cluster.network._delay = lambda message, seconds=share * round_trip_seconds: seconds
            run.sleep(2)
        leader.hang(FOREVER_SECONDS, with_store=True)
        write_for(run, followers[0], 20, until=lambda: has_leader(followers))
        assert leader.server.raft.is_leader == (round_trip_seconds > 1)
        run.put(followers[0])
        del run.cluster.network._delay
        run.wait(lambda: has_leader(followers))

    play(scenario)


@pytest.mark.parametrize("seconds", [0.05, 0.25, 0.6, 1.5, 4])
def test_the_leader_stays_if_all_disks_are_slow(seconds):
    def scenario(run):
        members = run.wait_idle()
        before = terms(members)
        set_sync_seconds(run, members, seconds)
        write_for(run, members[1], 5 + 10 * seconds)
        assert terms(members) == before

    play(scenario)


def test_a_frozen_leader_stays_until_the_other_disks_can_elect_a_successor():
    def scenario(run):
        leader, *followers = run.wait_idle()
        before = terms(followers)
        set_sync_seconds(run, followers, 17)
        leader.hang(FOREVER_SECONDS, with_store=True)
        run.send(followers[0], run.new_put())
        run.sleep(70)
        assert terms(followers) == before
        set_sync_seconds(run, followers, 0.005)
        run.wait(lambda: has_leader(followers))

    play(scenario)


@pytest.mark.parametrize("seconds", [0.6, 1.5, 2.5])
def test_slow_disks_elect_a_leader_and_the_next_election_is_fast_again(seconds):
    def scenario(run):
        leader, *followers = run.wait_idle()
        set_sync_seconds(run, followers, seconds)
        run.isolate(leader)
        run.wait(lambda: has_leader(followers))
        set_sync_seconds(run, followers, 0.005)
        run.reconnect()
        run.sleep(10)

        leader, *followers = run.wait_idle()
        run.isolate(leader)
        run.sleep(4)
        assert has_leader(followers)

    play(scenario)


@pytest.mark.parametrize("is_cut_off", [False, True])
@pytest.mark.parametrize("is_forwarded", [False, True])
def test_a_keep_alive_that_waited_for_the_disk_needs_a_quorum_again(is_forwarded, is_cut_off):
    def scenario(run):
        leader, follower, *_ = run.wait_idle()
        run.ask(leader, LeaseGrant(1, 10))
        leader.hang(3.0, with_store=False)
        run.put(follower)
        with run.holding(lambda message: message.type == MSG_TIMEOUT_NOW):
            renewal = run.send(follower if is_forwarded else leader, Renew(1))
            run.sleep(0.2)
            if is_cut_off:
                run.isolate(leader, follower)
                run.sleep(5)
                assert renewal.outcome != OK
            else:
                assert seconds_until_ok(run, renewal) < 3

    play(scenario, members=5, check_quorum=False)
