"""A member's place in its cluster, as far as its log or its flags show it. The store is not needed."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from etcdkit.pb import raft_pb2
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.datadir.facts import LogFacts
from etcdkit.state.members import Member
from etcdkit.state.members.member import is_promotion
from etcdkit.state.members.membership import read_members
from etcdkit.state.v2store import V2Store


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    cluster_id: int
    member_id: int
    last_index: int
    members: Sequence[Member]

    @property
    def others(self) -> list[Member]:
        return [member for member in self.members if member.id != self.member_id]


def place_of_empty(identity: Identity) -> Place:
    cluster = identity.existing_cluster or identity.new_cluster()
    return Place(cluster_id=cluster.cluster_id, member_id=cluster.member_id, last_index=0, members=cluster.members)


def read_place(log: LogFacts) -> Place:
    """Membership changes count even if they were refused or never committed; the peers correct that."""
    v2store = V2Store()
    if not log.snapshot.is_empty():
        v2store.recovery(log.snapshot.data)
    members = {member.id: member for member in read_members(v2store)}
    for change in [raft_pb2.ConfChange.FromString(each.data) for each in log.entries.conf_changes()]:
        with suppress(ValueError, KeyError):
            if change.type == raft_pb2.ConfChangeRemoveNode:
                del members[change.node_id]
            elif is_promotion(change.context):
                members[change.node_id] = members[change.node_id].as_voter()
            else:
                members[change.node_id] = Member.from_json(change.context)
    return Place(
        cluster_id=log.cluster_id, member_id=log.member_id, last_index=log.last_index, members=list(members.values())
    )
