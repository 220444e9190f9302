"""A keep-alive promises the whole TTL, also if the log has a checkpoint of the lease and the leader then dies."""

import pytest

from etcdkit.raft.constants import MSG_APP_RESP
from etcdkit.server.leases.checkpoints import Checkpoints
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.lease.lessor import CHECKPOINT_INTERVAL_SECONDS
from sim.settings import MemberFlags
from sim.workloads.requests import OK, AlarmCall, LeaseGrant, LeaseRevoke, Renew
from tests.sim.scripted import ScriptedRun, script

pytestmark = pytest.mark.slow(order=5)

TTL = 12
SHORT_INTERVAL_SECONDS = 10.0
NOT_PERSISTED = MemberFlags(
    heartbeat_interval_ms=100,
    election_timeout_ms=1000,
    pre_vote=True,
    fast_failover=True,
    snapshot_count=10_000,
    snapshot_catchup_entries=1,
    enable_lease_checkpoint=True,
    compaction_batch_limit=3,
)


def find_fault(scenario, *flags):
    play = script(lease_checkpoints=not flags, flags=flags, pre_vote=True, check_quorum=True)(scenario)
    return ScriptedRun(play, 0).find_fault()


def grant(run, *leases):
    """Return the leader and a follower. The leases' checkpoints are due 2 s before their end."""
    leader, follower, _ = run.wait_idle()
    leader.server.state.lessor._checkpoint_interval_seconds = SHORT_INTERVAL_SECONDS
    for lease in leases:
        run.ask(leader, LeaseGrant(lease, TTL))
    return leader, follower


def wait_checkpointed(run, leader, lease):
    run.wait(lambda: leader.server.state.lessor.find(lease).remaining_ttl > 0)


def fail_over(run, leader):
    """The run's checks judge the lease. They know no checkpoints, so none may follow."""
    run.cluster.crash(leader.member_id, power=False)
    run.sleep(TTL - 2)


def test_with_the_shipped_interval():
    def scenario(run):
        leader, follower, _ = run.wait_idle()
        ttl = int(CHECKPOINT_INTERVAL_SECONDS) + 5
        run.ask(leader, LeaseGrant(1, ttl))
        run.sleep(CHECKPOINT_INTERVAL_SECONDS - 1)
        wait_checkpointed(run, leader, 1)

        assert run.ask(leader, Renew(1)).response[1] == ttl
        fail_over(run, leader)

        assert run.ask(follower, LeaseRevoke(1)).response[0] != "error"

    assert find_fault(scenario) == ""


@pytest.mark.parametrize("is_full", [False, True])
@pytest.mark.parametrize("is_forwarded", [False, True])
def test_an_applied_checkpoint_is_reset_first(is_forwarded, is_full):
    def scenario(run):
        leader, follower = grant(run, 1)
        if is_full:
            run.ask(leader, AlarmCall(is_raised=True))
        wait_checkpointed(run, leader, 1)

        assert run.ask(follower if is_forwarded else leader, Renew(1)).response[1] == TTL
        fail_over(run, leader)

    assert find_fault(scenario) == ""


def renew_behind_a_checkpoint_in_flight(run):
    leader, _ = grant(run, 1)
    raft = leader.server.raft
    with run.holding(lambda message: message.type == MSG_APP_RESP) as held:
        run.wait(lambda: raft.appended_index > raft.committed_index)
        renewal = run.send(leader, Renew(1))
        run.sleep(0.2)
    run.deliver(*held)
    run.wait(lambda: renewal.outcome == OK)
    fail_over(run, leader)


def test_a_checkpoint_in_flight_is_reset_first():
    assert find_fault(renew_behind_a_checkpoint_in_flight) == ""


def test_the_lease_ends_early_if_only_applied_checkpoints_count(monkeypatch):
    def is_applied(self, lease_id):
        return self._lessor.find(lease_id).remaining_ttl > 0

    monkeypatch.setattr(Checkpoints, "may_shorten", is_applied)

    assert "would end lease 1 before" in find_fault(renew_behind_a_checkpoint_in_flight)


def renew_at_a_leader_that_has_forgotten_the_checkpoint(run):
    first, second = grant(run, 1)
    wait_checkpointed(run, first, 1)
    wait_checkpointed(run, second, 1)
    lessor = second.server.state.lessor
    lessor._checkpoint_interval_seconds = SHORT_INTERVAL_SECONDS
    lessor.find(1).remaining_ttl = 0  # as after a restart, if checkpoints are not persisted
    first.loop.enter(first.server.raft.transfer_leader, second.member_id)
    run.wait(lambda: lessor.is_primary)
    run.ask(second, Renew(1))
    fail_over(run, second)


def test_a_new_leader_resets_a_checkpoint_that_only_others_know(monkeypatch):
    assert find_fault(renew_at_a_leader_that_has_forgotten_the_checkpoint, NOT_PERSISTED) == ""

    monkeypatch.setattr(Checkpoints, "on_promotion", lambda self: None)
    fault = find_fault(renew_at_a_leader_that_has_forgotten_the_checkpoint, NOT_PERSISTED)
    assert "has a checkpoint that would end" in fault


def test_a_downgrade_brings_back_no_checkpoint():
    def restart_each(run, version):
        for member in run.wait_idle():
            run.cluster.behave_as[member.member_id] = version
            run.restart(member)
            run.wait_idle()
        run.wait(lambda: all(each.server.membership.version == f"{version}.0" for each in run.cluster.running()))

    def scenario(run):
        restart_each(run, "3.6")
        leader, _, _ = run.wait_idle()
        run.ask(leader, LeaseGrant(1, int(CHECKPOINT_INTERVAL_SECONDS) + 30))
        run.sleep(CHECKPOINT_INTERVAL_SECONDS - 1)
        wait_checkpointed(run, leader, 1)
        run.cluster.ask_member(
            leader, "downgrade", lambda: leader.server.cluster.downgrades.enable("3.5", recheck=always_permitted)
        )
        run.wait(lambda: all(each.server.membership.storage_version == "3.5.0" for each in run.cluster.running()))
        run.ask(leader, Renew(1))

        restart_each(run, "3.5")
        run.sleep(60)

        assert run.ask(run.cluster.leader(), LeaseRevoke(1)).response[0] != "error"

    assert find_fault(scenario, NOT_PERSISTED) == ""


def test_a_lease_without_a_checkpoint_is_renewed_without_the_log():
    def scenario(run):
        leader, follower = grant(run, 1)
        wait_checkpointed(run, leader, 1)
        run.ask(leader, Renew(1))
        index = leader.server.raft.appended_index

        for member in (leader, follower):
            assert run.ask(member, Renew(1)).response[1] == TTL
        assert leader.server.raft.appended_index == index
        fail_over(run, leader)

    assert find_fault(scenario) == ""


def test_a_leader_that_cannot_reset_promises_nothing_until_it_can():
    def scenario(run):
        leader, _ = grant(run, 1)
        wait_checkpointed(run, leader, 1)
        answers = []

        with run.holding(lambda message: message.type == MSG_APP_RESP) as held:
            leader.loop.enter(leader.server.leases.renewer.renew, 1, answers.append)
            run.wait(lambda: answers)
        run.deliver(*held)

        assert answers[0].text == "not a primary lessor"
        assert run.ask(leader, Renew(1)).response[1] == TTL
        fail_over(run, leader)

    assert find_fault(scenario) == ""


def test_a_lease_that_ends_does_not_cost_the_others_of_its_batch_their_reset():
    def scenario(run):
        leader, _ = grant(run, 1, 2, 3)
        wait_checkpointed(run, leader, 3)

        with run.holding(lambda message: message.type == MSG_APP_RESP) as held:
            run.send(leader, Renew(1))  # The others wait behind its reset, and share the next entry.
            run.sleep(0.05)
            run.send(leader, LeaseRevoke(2))
            run.sleep(0.05)
            run.send(leader, Renew(2))
            run.sleep(0.05)
            renewal = run.send(leader, Renew(3))
            run.sleep(0.05)
        run.deliver(*held)
        run.wait(lambda: renewal.outcome == OK)

        assert renewal.response[1] == TTL
        fail_over(run, leader)

    assert find_fault(scenario) == ""
