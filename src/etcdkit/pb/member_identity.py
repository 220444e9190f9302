"""Checks that a response comes from the member that was addressed.

A URL does not identify a member. Several members may advertise one load balancer, and an address may have passed to a
member of another cluster, even to one with the same member ID.
"""

from dataclasses import dataclass
from typing import Final

from etcdkit.base.errors import FAILED_PRECONDITION, EtcdError
from etcdkit.base.ids import format_id
from etcdkit.pb.rpc_pb2 import ResponseHeader

# Defragment, MoveLeader and Snapshot have no response header, so this many Status requests precede them on the same
# connection. One would not detect a proxy that balances each request.
STATUS_PROBES: Final = 5


class WrongMember(EtcdError):
    """Another member answered, so the state of the addressed member is unknown."""

    code = FAILED_PRECONDITION


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberIdentity:
    cluster_id: int
    member_id: int

    def describe_mismatch(self, header: ResponseHeader) -> str:
        """Return who answered instead; empty if this member did."""
        if header.cluster_id != self.cluster_id:
            return f"cluster {format_id(header.cluster_id)} answers there"
        if header.member_id != self.member_id:
            return f"member {format_id(header.member_id)} answers there"
        return ""

    def check(self, header: ResponseHeader) -> None:
        """Raise WrongMember unless this member sent the header."""
        if mismatch := self.describe_mismatch(header):
            raise WrongMember(mismatch)


def are_metrics_of(member_id: int, text: str) -> bool:
    """Return whether the text of /metrics has this member ID. It has no cluster ID."""
    return f'etcd_server_id{{server_id="{format_id(member_id)}"}}' in text
