"""Tells a replay which learners the cluster has accepted. That depended on the --max-learners of that time.

The log also has the refused requests. A store or a snapshot knows the result up to its index. After that, a learner was
accepted if it has published itself or was promoted. For any other learner, today's flag decides.
"""

from __future__ import annotations

from etcdkit.base.ids import format_id
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.server.datadir.decide import Plan
from etcdkit.state.members.member import is_promotion
from etcdkit.state.members.membership import MEMBERS_PREFIX
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store.requests import read_request


def find_past_learners(plan: Plan) -> dict[int, bool]:
    """Return, by member ID, whether the learner was accepted."""
    record = plan.facts.repair.record
    known_ids = {*plan.source.member_ids, *record.member_ids}
    known_index = max(plan.source.index, record.members_index)
    results: dict[int, bool] = {}
    for entry in plan.facts.log.entries.conf_changes():
        change = raft_pb2.ConfChange.FromString(entry.data)
        if change.type != raft_pb2.ConfChangeAddLearnerNode:
            continue
        if entry.index <= known_index:
            results[change.node_id] = change.node_id in known_ids
        elif any(_shows_member(later, change.node_id) for later in plan.entries_after(entry.index)):
            results[change.node_id] = True
    return results


def _shows_member(entry: Entry, member_id: int) -> bool:
    if entry.type != ENTRY_NORMAL:
        change = raft_pb2.ConfChange.FromString(entry.data)
        is_added = change.type == raft_pb2.ConfChangeAddNode and change.node_id == member_id
        return is_added and is_promotion(change.context)
    if not entry.data:
        return False
    proposal = kinds.decode_entry_data(entry.data)
    if proposal.kind == kinds.V2:
        return read_request(proposal.request).path == f"{MEMBERS_PREFIX}/{format_id(member_id)}/attributes"
    return proposal.kind == kinds.CLUSTER_MEMBER_ATTR_SET and proposal.request.member_ID == member_id
