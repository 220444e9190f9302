"""Reads and leases across the range of round trips, in virtual time and with the default timeouts."""

import pytest

from sim.workloads import client
from sim.workloads.requests import LeaseGrant, Range, Renew
from tests.sim.steps import play, terms

pytestmark = pytest.mark.slow(order=5)

ROUND_TRIPS = [0.05, 0.35, 0.6, 0.9, 1.5]
TTL = 8


@pytest.fixture(autouse=True)
def patient_clients(monkeypatch):
    monkeypatch.setattr(client, "PATIENCE_SECONDS", 10)


def slow_down(run, round_trip_seconds):
    for share in (0.25, 0.5):  # in one step, the gap between responses would depose the leader
        run.cluster.network._delay = lambda message, seconds=share * round_trip_seconds: seconds
        run.sleep(2)


def speed_up(run):
    del run.cluster.network._delay


@pytest.mark.parametrize("round_trip_seconds", ROUND_TRIPS)
@pytest.mark.parametrize("members", [3, 5])
def test_each_member_reads_the_last_write(members, round_trip_seconds):
    def scenario(run):
        leader, follower, *_ = everyone = run.wait_idle()
        before = terms(everyone)
        slow_down(run, round_trip_seconds)
        for member in (leader, follower):
            put = run.ask(leader, run.new_put())
            assert repr(put.request.value) in repr(run.ask(member, Range(b"k")).response)
        assert terms(everyone) == before
        speed_up(run)

    play(scenario, members=members)


@pytest.mark.parametrize("round_trip_seconds", ROUND_TRIPS)
@pytest.mark.parametrize("is_forwarded", [False, True])
def test_a_lease_outlives_congestion_only_if_it_is_kept_alive(is_forwarded, round_trip_seconds):
    def scenario(run):
        leader, follower, _ = run.wait_idle()
        member = follower if is_forwarded else leader
        slow_down(run, round_trip_seconds)
        run.ask(leader, LeaseGrant(2, TTL))
        run.ask(leader, LeaseGrant(1, TTL))
        end = run.schedule.now + 20
        while run.schedule.now < end:
            # The election timeout is one second. A confirmation that takes longer shortens the promise.
            assert run.ask(member, Renew(1)).response[1] == TTL - int(round_trip_seconds)
            run.sleep(TTL / 3)
        speed_up(run)
        run.sleep(2)

        assert run.ask(member, Renew(1)).response[1] == TTL
        assert run.ask(member, Renew(2)).response == ("error", "LeaseNotFound")

    play(scenario)
