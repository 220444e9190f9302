"""A membership change as a log entry carries it, and its result.

    AddNode          context: a member       a voter is added; with isPromote: a learner becomes a voter
    AddLearnerNode   context: a member       a learner is added
    RemoveNode       no context              a member is removed for ever
    UpdateNode       context: a member       other peer URLs, nothing else

Its `id` is the id of the request: the result goes to the proposer that waits for it.

Source: raftpb.ConfChange; upstream: server/etcdserver/api/membership.
"""

from dataclasses import dataclass
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ConfState
from etcdkit.state.members.member import Member, promotion_json

# What a change did. REFUSED: nothing, on any member.
REFUSED: Final = "refused"
ADDED: Final = "added"
PROMOTED: Final = "promoted"
REMOVED: Final = "removed"
UPDATED: Final = "updated"


@dataclass(frozen=True, slots=True, kw_only=True)
class MembershipChange:
    """A change that was applied, or refused by all members alike."""

    request_id: int
    kind: str
    member_id: int
    member: Member | None  # its state after the change; the last one if REMOVED; None if REFUSED
    conf_state: ConfState  # raft's configuration after the change
    members: tuple[Member, ...]  # all members after the change
    error: EtcdError | None = None


def add_change(member: Member) -> raft_pb2.ConfChange:
    kind = raft_pb2.ConfChangeAddLearnerNode if member.is_learner else raft_pb2.ConfChangeAddNode
    return raft_pb2.ConfChange(id=0, type=kind, node_id=member.id, context=member.to_json().encode())


def promote_change(member_id: int) -> raft_pb2.ConfChange:
    context = promotion_json(member_id).encode()
    return raft_pb2.ConfChange(id=0, type=raft_pb2.ConfChangeAddNode, node_id=member_id, context=context)


def remove_change(member_id: int) -> raft_pb2.ConfChange:
    return raft_pb2.ConfChange(id=0, type=raft_pb2.ConfChangeRemoveNode, node_id=member_id)


def update_change(member_id: int, peer_urls: tuple[str, ...]) -> raft_pb2.ConfChange:
    context = Member(id=member_id, peer_urls=peer_urls).to_json().encode()
    return raft_pb2.ConfChange(id=0, type=raft_pb2.ConfChangeUpdateNode, node_id=member_id, context=context)
