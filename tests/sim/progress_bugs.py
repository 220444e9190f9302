"""Planted bugs that lose no data, and only slow a healthy cluster down. Each is found by its own rule."""

from etcdkit.raft import election
from etcdkit.server.consensus.election_clock import ElectionClock
from etcdkit.server.consensus.held_proposals import HeldProposals
from etcdkit.server.consensus.inflight_proposals import InflightProposals
from etcdkit.server.leases.forwarding import LeaseForwarding
from etcdkit.server.membership.peers import Peers
from etcdkit.server.requests.read_index import ReadQueue
from etcdkit.state.lease.lessor import Lessor
from sim.workloads.requests import LeaseGrant, Range, Renew
from tests.sim.planting import Bug, Patch
from tests.sim.scripted import script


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


def plant(owner, name, fault, wrong=do_nothing):
    return Bug(patch=Patch(owner, name, wrong), script=leaders_change, fault=fault)


PROGRESS_BUGS = {
    "the election clock stands while there is a leader": plant(
        ElectionClock, "tick", "has not counted", lambda self, has_leader, has_voted: not has_leader
    ),
    "only one candidate gets votes": plant(
        election, "_may_vote_for", "refuses a vote", lambda raft, message: message.from_ == 1
    ),
    "a lost proposal is never retried": plant(InflightProposals, "take_lost", "does not propose request"),
    "a held proposal is dropped": plant(HeldProposals, "add", "does not propose the proposal of another member"),
    "a read never times out": plant(ReadQueue, "take_expired", "has let a read wait"),
    "no checkpoint is ever due": plant(Lessor, "due_checkpoints", "has made no checkpoint"),
    "a lease request is not interrupted": plant(LeaseForwarding, "interrupt", "wait for the former leader"),
    "the transport keeps old URLs": plant(Peers, "sync", "has given its transport"),
}
