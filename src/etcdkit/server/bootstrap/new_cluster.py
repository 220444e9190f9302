"""New cluster: the ids and the first log entries, which each member computes from its flags.

Each member computes the same ids from the same flags, and starts its log with the same committed entries in term 1: one
per member, in the order of their ids. So a member can start before the others. The founders may then draw another
cluster ID (`embed.start.founder_rules`).

    entry 1 .. n   ConfChangeAddNode, context: the member as JSON       hard state   term 1, no vote, commit n

Upstream: membership.NewClusterFromURLsMap, raft.RawNode.Bootstrap.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass

from etcdkit.base.ids import compute_cluster_id, compute_member_id
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry, HardState
from etcdkit.state.members import Member


@dataclass(frozen=True, slots=True, kw_only=True)
class NewCluster:
    """A new cluster. `members` are sorted by id."""

    member_id: int  # of this member
    cluster_id: int
    members: tuple[Member, ...]

    def draw_id(self, random_bits: int) -> int:
        """Return an ID for one founding of this cluster: the upper half of 64 bits, and a checksum of it and the plan.

        The checksum shows that the log begins with `entries` and an empty store. A restored cluster has the same
        entries, but data before them, so a member that wrote them would never get that data.
        """
        upper = random_bits >> 32
        checksum = hashlib.sha256(b"%d %d" % (self.cluster_id, upper)).digest()[:4]
        return upper << 32 | int.from_bytes(checksum)

    def may_have_id(self, cluster_id: int) -> bool:
        """Return whether a founding by this plan can have got the ID."""
        return cluster_id in (self.cluster_id, self.draw_id(cluster_id))

    def entries(self) -> list[Entry]:
        """Return the first entries of the log."""
        return [
            Entry(1, index, ENTRY_CONF_CHANGE, encode_add_node(member)) for index, member in enumerate(self.members, 1)
        ]

    def hard_state(self) -> HardState:
        """Return the hard state that commits these entries."""
        return HardState(term=1, vote=0, commit=len(self.members))


def plan_new_cluster(initial_cluster: Mapping[str, tuple[str, ...]], name: str, token: str) -> NewCluster:
    """Return the new cluster for its member `name`. `initial_cluster` has the peer URLs by member name."""
    members = plan_members(initial_cluster, token)
    return NewCluster(
        member_id=next(member.id for member in members if member.name == name),
        cluster_id=compute_cluster_id(member.id for member in members),
        members=members,
    )


def plan_members(initial_cluster: Mapping[str, tuple[str, ...]], token: str) -> tuple[Member, ...]:
    """Return the members with the ids that they have in a new cluster, sorted by id."""
    members = [
        Member(id=compute_member_id(urls, token), peer_urls=tuple(sorted(urls)), name=name)
        for name, urls in initial_cluster.items()
    ]
    return tuple(sorted(members, key=lambda member: member.id))


def is_placeholder(member: Member) -> bool:
    """Return whether this is the member that a restore without --initial-cluster writes, also that of upstream."""
    return (member.name, member.peer_urls) == ("default", ("http://localhost:2380",))


def encode_add_node(member: Member) -> bytes:
    """Return the data of the log entry that adds `member`."""
    return raft_pb2.ConfChange(
        id=0, type=raft_pb2.ConfChangeAddNode, node_id=member.id, context=member.to_json().encode()
    ).SerializeToString()
