"""Applies membership entries: configuration changes, member attributes, the cluster version and downgrades.

    ConfChange -> is it valid now? -> raft takes it into use -> membership: v2 store and buckets
                   no: raft gets a change of member id 0; nothing changes, the proposer gets the error

Whether a change is valid is decided here and not when it is proposed: other changes may come before it in the log.
Every member decides the same, because the membership at that index of the log is the same everywhere.

Upstream: server/etcdserver/server.go (applyConfChange), membership.ValidateConfigurationChange.
"""

from collections.abc import Callable
from typing import Any

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ConfState, Entry
from etcdkit.state.members.change import ADDED, PROMOTED, REFUSED, REMOVED, UPDATED, MembershipChange
from etcdkit.state.members.member import Member, is_promotion
from etcdkit.state.members.membership import AdditionVerdict, ClusterMembership
from etcdkit.state.request import proposal as kinds

# Applies a change to raft, and returns the resulting configuration.
type ApplyToRaft = Callable[[raft_pb2.ConfChange], ConfState]


def apply_change_entry(
    membership: ClusterMembership, entry: Entry, apply_to_raft: ApplyToRaft, *, mirror: bool
) -> MembershipChange:
    """Apply the change of a log entry. A replayed one has the result that it had, as far as that is known."""
    change = raft_pb2.ConfChange.FromString(entry.data)
    verdict = membership.past_learners.get((entry.term, entry.index))
    return apply_change(membership, change, apply_to_raft, mirror=mirror, verdict=verdict)


def apply_change(
    membership: ClusterMembership,
    change: raft_pb2.ConfChange,
    apply_to_raft: ApplyToRaft,
    *,
    mirror: bool,
    verdict: AdditionVerdict | None = None,
) -> MembershipChange:
    """Apply `change`, or refuse it; `mirror` as in `ClusterMembership`."""
    member_id = change.node_id
    kind = REFUSED
    member: Member | None = None
    error: EtcdError | None = None
    try:
        membership.check_change(change, verdict)
    except EtcdError as refusal:
        error = refusal
        change.node_id = 0
        conf_state = apply_to_raft(change)
    else:
        conf_state = apply_to_raft(change)
        kind, member = _change_membership(membership, change, mirror=mirror)
    return MembershipChange(
        request_id=change.id,
        kind=kind,
        member_id=member_id,
        member=member,
        conf_state=conf_state,
        members=tuple(membership.get_members()),
        error=error,
    )


def _change_membership(
    membership: ClusterMembership, change: raft_pb2.ConfChange, *, mirror: bool
) -> tuple[str, Member]:
    if change.type == raft_pb2.ConfChangeRemoveNode:
        return REMOVED, membership.remove_member(change.node_id, mirror=mirror)
    member = Member.from_json(change.context)
    if member.id != change.node_id:
        raise InvariantError(f"a configuration change of member {change.node_id:x} tells of member {member.id:x}")
    if change.type == raft_pb2.ConfChangeUpdateNode:
        return UPDATED, membership.update_peer_urls(member.id, member.peer_urls, mirror=mirror)
    if is_promotion(change.context):
        return PROMOTED, membership.promote_member(member.id, mirror=mirror)
    return ADDED, membership.add_member(member, mirror=mirror)


def apply_request(membership: ClusterMembership, kind: int, request: Any, *, mirror: bool) -> None:
    """Apply the membership requests of 3.6 members; older members use v2 requests for the same."""
    if kind == kinds.CLUSTER_VERSION_SET:
        membership.set_version(request.ver.decode(), mirror=mirror)
    elif kind == kinds.CLUSTER_MEMBER_ATTR_SET:
        attributes = request.member_attributes
        client_urls = [url.decode(errors="surrogateescape") for url in attributes.client_urls]
        name = attributes.name.decode(errors="surrogateescape")
        membership.update_attributes(request.member_ID, name, client_urls, mirror=mirror)
        membership.record_start(request.member_ID, is_newer=True)
    else:
        membership.set_downgrade(request.ver.decode() if request.enabled else "", mirror=mirror)
