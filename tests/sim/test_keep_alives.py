"""Keep-alives at a leader whose quorum answers late or never, in virtual time."""

import pytest

from etcdkit.base.errors import NoLeader
from sim.workloads.requests import OK, LeaseGrant, Renew
from tests.sim.steps import play

TTL = 3
NOT_FOUND = ("error", "LeaseNotFound")


@pytest.mark.parametrize("is_forwarded", [False, True])
@pytest.mark.parametrize("seconds_left", [0.5, 0.1, -0.1])
def test_the_arrival_of_a_keep_alive_decides_whether_it_is_in_time(seconds_left, is_forwarded):
    def scenario(run):
        leader, follower, _ = run.wait_idle()
        run.ask(leader, LeaseGrant(1, TTL))
        run.sleep(TTL - seconds_left - 0.2)
        with run.holding(lambda message: message.to == leader.member_id) as held:
            run.sleep(0.2)
            renewal = run.send(follower if is_forwarded else leader, Renew(1))
            run.sleep(0.6)
            assert renewal.outcome != OK
        run.deliver(*held)
        run.wait(lambda: renewal.outcome == OK)

        is_in_time = seconds_left > 0
        assert renewal.response[1] == (TTL if is_in_time else "LeaseNotFound")
        assert leader.server.state.lessor.renewed_count == int(is_in_time)
        run.sleep(TTL + 0.5)
        assert run.ask(leader, Renew(1)).response == NOT_FOUND

    play(scenario)


def test_a_deposed_leader_answers_within_one_request_timeout():
    def scenario(run):
        leader, *_ = run.wait_idle()
        run.ask(leader, LeaseGrant(1, 20))
        run.isolate(leader)
        answers = []

        def renew(sent_at):
            leader.server.leases.renewer.renew(1, lambda answer: answers.append((answer, run.schedule.now - sent_at)))

        for _ in range(12):
            leader.loop.enter(renew, run.schedule.now)
            run.sleep(0.2)
        run.wait(lambda: len(answers) == 12)

        for answer, seconds in answers:
            assert isinstance(answer, NoLeader)
            assert seconds < leader.server.settings.request_timeout_seconds + 0.6

    play(scenario)
