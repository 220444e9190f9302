"""Planted bugs in the retry of proposals. Each applies a request twice."""

from etcdkit.raft.constants import MSG_PROP
from etcdkit.server.consensus.inflight_proposals import InflightProposals
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.consensus.waiting_proposals import WaitingProposals
from tests.sim.planting import Bug, Patch
from tests.sim.scripted import script

RIGHT_PROPOSE = WaitingProposals.propose


def is_proposal(message):
    return message.type == MSG_PROP


def propose_without_term(self, entries, *, is_bound=False):
    self._node.propose_entries(entries)


def retry_at_the_leader_change(self, requests):
    self.entries = self.inflight.take_lost(self._raft.term) + self.entries
    RIGHT_PROPOSE(self, requests)


@script()
def proposal_arrives_after_its_retry(run):
    _, new, follower = run.wait_idle()
    with run.holding(is_proposal) as held:
        put = run.send(follower, run.new_put())
        run.wait(lambda: held)
    run.elect(new)
    run.wait(lambda: put.returned)
    run.deliver(*held)


@script()
def next_leader_commits_the_proposal(run):
    old, new, follower = run.wait_idle()
    run.cluster.network.cut = {(old.member_id, follower.member_id)}
    run.send(follower, run.new_put())
    run.wait(lambda: new.server.raft.last_index > follower.server.raft.last_index)
    run.elect(new)


@script(snapshot_count=4)
def proposal_comes_back_in_a_snapshot(run):
    old, new, follower = run.wait_idle()
    with run.holding(lambda message: message.to == follower.member_id):
        run.send(follower, run.new_put())
        run.wait(lambda: new.server.raft.applied_index > follower.server.raft.applied_index)
        run.isolate(follower)
        run.elect(new)
        run.put(new, 10)
        run.sleep(0.5)
    run.reconnect()
    run.wait(lambda: run.trace.counts["install"])


FAILOVER_BUGS = {
    "a proposal has no term": Bug(
        patch=Patch(RaftNode, "propose", propose_without_term), script=proposal_arrives_after_its_retry
    ),
    "a proposal is retried before an entry of the new term is applied": Bug(
        patch=Patch(WaitingProposals, "propose", retry_at_the_leader_change), script=next_leader_commits_the_proposal
    ),
    "a proposal is retried after a snapshot": Bug(
        patch=Patch(InflightProposals, "on_snapshot", lambda self: None), script=proposal_comes_back_in_a_snapshot
    ),
}
