"""Planted bugs in the retry of proposals. Each applies a request twice."""

from etcdkit.server.consensus.inflight_proposals import InflightProposals
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.consensus.waiting_proposals import WaitingProposals
from tests.sim.planting import Bug, Patch, sends_snapshots

RIGHT_PROPOSE = WaitingProposals.propose


def propose_without_term(self, entries, *, is_bound=False):
    self._node.propose_entries(entries)


def retry_at_the_leader_change(self, requests):
    self.entries = self.inflight.take_lost(self._raft.term) + self.entries
    RIGHT_PROPOSE(self, requests)


FAILOVER_BUGS = {
    "a proposal has no term": Bug(patch=Patch(RaftNode, "propose", propose_without_term)),
    "a proposal is retried before an entry of the new term is applied": Bug(
        patch=Patch(WaitingProposals, "propose", retry_at_the_leader_change)
    ),
    "a proposal is retried after a snapshot": Bug(
        patch=Patch(InflightProposals, "on_snapshot", lambda self: None), needs=sends_snapshots
    ),
}
