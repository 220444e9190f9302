"""No keep-alive succeeds after the response to a revocation, also at a leader that does not know its successor."""

import pytest

from etcdkit.server.leases.revocation_delay import RevocationDelay
from sim.workloads.requests import OK, LeaseGrant, LeaseRevoke, Renew
from tests.sim.scripted import ScriptedRun, script

ELECTION_SECONDS = 1.0
# Many round trips.
QUICK_SECONDS = 0.2


def find_fault(scenario, members=3):
    return ScriptedRun(script(members=members)(scenario), 0).find_fault()


def replace_leader(run):
    """Return the old leader, whose confirmation is fresh, the new one and its follower."""
    old, new, follower = run.wait_idle()
    run.sleep(2 * ELECTION_SECONDS)
    run.ask(old, LeaseGrant(1, 60))
    run.ask(old, Renew(1))
    run.isolate(old)
    run.elect(new)
    return old, new, follower


def measure(run, member, request):
    operation = run.ask(member, request)
    return operation.answered_at - operation.asked_at


def renew_at(run, member):
    renewal = run.send(member, Renew(1))
    run.sleep(QUICK_SECONDS)
    return renewal.outcome == OK and renewal.response == ("renewed", 60)


@pytest.mark.parametrize("is_forwarded", [False, True])
@pytest.mark.parametrize("is_retry", [False, True])
def test_the_replaced_leader_does_not_renew_after_the_response(is_forwarded, is_retry):
    def scenario(run):
        old, new, follower = replace_leader(run)
        if is_retry:
            run.send(new, LeaseRevoke(1))
            run.sleep(0.05)

        assert measure(run, follower if is_forwarded else new, LeaseRevoke(1)) < ELECTION_SECONDS + QUICK_SECONDS
        assert not renew_at(run, old)

    assert find_fault(scenario) == ""


def test_without_the_delay_a_rule_fails(monkeypatch):
    def scenario(run):
        _, new, _ = replace_leader(run)
        run.ask(new, LeaseRevoke(1))

    monkeypatch.setattr(RevocationDelay, "_has_had_other_members", lambda self: False)

    assert "while a replaced leader may renew" in find_fault(scenario)


def test_a_new_leader_with_a_shorter_timeout_does_not_end_the_wait_of_a_follower():
    def scenario(run):
        old, new, follower = replace_leader(run)
        new.server.revocations._election_timeout_seconds = ELECTION_SECONDS / 4

        run.ask(follower, LeaseRevoke(1))

        assert not renew_at(run, old)

    assert find_fault(scenario) == ""


def test_only_the_response_waits():
    def scenario(run):
        _, new, _ = replace_leader(run)
        revocation = run.send(new, LeaseRevoke(1))

        assert measure(run, new, run.new_put()) < QUICK_SECONDS
        run.sleep(QUICK_SECONDS)
        assert new.server.state.lessor.find(1) is None and revocation.outcome != OK

    assert find_fault(scenario) == ""


def test_nothing_waits_an_election_timeout_after_the_change():
    def scenario(run):
        _, _, follower = replace_leader(run)
        run.sleep(ELECTION_SECONDS + QUICK_SECONDS)

        assert measure(run, follower, LeaseRevoke(1)) < QUICK_SECONDS

    assert find_fault(scenario) == ""


def hand_over(run, old, new):
    run.cluster.move_leader(old, new.member_id)
    raft = new.server.raft
    run.wait(lambda: raft.is_leader and raft.applied_term == raft.term)


@pytest.mark.parametrize("asked", ["old", "new", "follower"])
def test_a_handover_ends_the_wait(asked):
    def scenario(run):
        members = dict(zip(["old", "new", "follower"], run.wait_idle(), strict=True))
        old, new, follower = members.values()
        run.sleep(2 * ELECTION_SECONDS)
        for first, second in ((old, new), (new, follower), (follower, old), (old, new)):
            run.ask(first, LeaseGrant(1, 60))
            run.ask(first, Renew(1))
            hand_over(run, first, second)

            assert measure(run, members[asked], LeaseRevoke(1)) < 2 * QUICK_SECONDS

    assert find_fault(scenario) == ""


def test_a_follower_does_not_wait_if_the_old_leader_stops_after_the_handover():
    def scenario(run):
        old, *others = run.wait_idle()
        run.sleep(2 * ELECTION_SECONDS)
        run.ask(old, LeaseGrant(1, 60))
        run.cluster.stop(old.member_id)
        run.wait(lambda: any(each.server.raft.is_leader for each in others))
        (follower,) = [each for each in others if not each.server.raft.is_leader]

        assert measure(run, follower, LeaseRevoke(1)) < 2 * QUICK_SECONDS

    assert find_fault(scenario) == ""


def test_a_handover_does_not_end_the_wait_for_an_earlier_leader():
    def scenario(run):
        old, new, follower = replace_leader(run)
        run.sleep(0.11)  # so that both have looked at this term
        hand_over(run, new, follower)

        run.ask(follower, LeaseRevoke(1))

        assert not renew_at(run, old)

    assert find_fault(scenario) == ""


def test_nothing_waits_at_a_member_that_was_always_alone():
    def scenario(run):
        (member,) = run.wait_idle()
        run.ask(member, LeaseGrant(1, 60))
        member = run.restart(member)
        run.wait_idle()

        assert measure(run, member, LeaseRevoke(1)) < QUICK_SECONDS

    assert find_fault(scenario, members=1) == ""


def test_a_member_that_stops_acknowledges_nothing_early():
    def scenario(run):
        _, _, follower = replace_leader(run)
        revocation = run.send(follower, LeaseRevoke(1))
        run.wait(lambda: follower.server.state.lessor.find(1) is None)

        run.cluster.stop(follower.member_id)
        run.sleep(QUICK_SECONDS)

        assert revocation.outcome != OK and not follower.server.observer._requests

    assert find_fault(scenario) == ""


def test_nothing_waits_at_a_restarted_follower_of_the_first_leader():
    def scenario(run):
        leader, follower, _ = run.wait_idle()
        run.ask(leader, LeaseGrant(1, 60))
        follower = run.restart(follower)
        run.wait_idle()

        assert follower.server.raft.term == 2
        assert measure(run, follower, LeaseRevoke(1)) < QUICK_SECONDS

    assert find_fault(scenario) == ""


def test_a_restart_just_after_the_change_does_not_end_the_wait():
    def scenario(run):
        old, new, follower = replace_leader(run)
        run.put(new)
        follower = run.restart(follower)
        run.wait(lambda: follower.server is not None and follower.server.raft.leader_id)

        run.ask(follower, LeaseRevoke(1))

        assert not renew_at(run, old)

    assert find_fault(scenario) == ""
