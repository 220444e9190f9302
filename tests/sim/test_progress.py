"""Planted bugs that lose no data, and only slow a healthy cluster down. Each is found by its own rule."""

import pytest

from etcdkit.raft import election
from etcdkit.server.consensus.election_clock import ElectionClock
from etcdkit.server.consensus.held_proposals import HeldProposals
from etcdkit.server.consensus.inflight_proposals import InflightProposals
from etcdkit.server.leases.forwarding import LeaseForwarding
from etcdkit.server.membership.peers import Peers
from etcdkit.server.requests.read_index import ReadQueue
from etcdkit.sim.requests import LeaseGrant, Range, Renew
from etcdkit.state.lease.lessor import Lessor
from tests.sim.planting import Bug, Patch
from tests.sim.scripted import ScriptedRun, script


@script(pre_vote=True, check_quorum=True, has_short_timeouts=True, lease_checkpoints=True, checkpoint_seconds=0.3)
def leaders_change(run):
    old, new, follower = run.wait_idle()
    run.cluster.move_member(old, follower.member_id)
    run.ask(old, LeaseGrant(1, 4))
    run.sleep(2.0)

    run.isolate(new)  # So the transfer fails.
    run.cluster.move_leader(old, new.member_id)
    run.send(follower, run.new_put())
    run.sleep(2.0)
    run.reconnect()
    run.wait_idle()

    run.isolate(run.cluster.leader())
    for member in run.cluster.running():
        for request in run.new_put(), Range(b"k"), Renew(1):
            run.send(member, request)
    run.sleep(5.0)


def do_nothing(*arguments, **options):
    return []


BUGS = {
    "has not counted": Patch(ElectionClock, "tick", lambda self, has_leader, has_voted: not has_leader),
    "refuses a vote": Patch(election, "_may_vote_for", lambda raft, message: message.from_ == 1),
    "does not propose request": Patch(InflightProposals, "take_lost", do_nothing),
    "does not propose the proposal of another member": Patch(HeldProposals, "add", do_nothing),
    "has let a read wait": Patch(ReadQueue, "take_expired", do_nothing),
    "has made no checkpoint": Patch(Lessor, "due_checkpoints", do_nothing),
    "wait for the former leader": Patch(LeaseForwarding, "interrupt", do_nothing),
    "has given its transport": Patch(Peers, "sync", do_nothing),
}


def test_the_script_has_no_fault():
    assert ScriptedRun(leaders_change, seed=0).find_fault() == ""


@pytest.mark.parametrize("fault", BUGS)
def test_a_rule_of_progress_finds_its_bug(fault):
    assert fault in Bug(patch=BUGS[fault], script=leaders_change).hunt()
