"""The leader's id and peer URLs, for HTTP requests to the leader outside of raft."""

from collections.abc import Sequence
from typing import Protocol

from etcdkit.server.consensus.raft_status import RaftStatus
from etcdkit.state.members import ClusterMembership
from etcdkit.transport.http1.fetch import HttpAnswer


class LeaderView(Protocol):
    """The current leader, as this member knows it."""

    @property
    def is_leader(self) -> bool:
        """Whether this member is the leader, as far as it knows. A leadership check asks a quorum to confirm it."""

    @property
    def leader_id(self) -> int:
        """Return the leader's id; 0 if there is none."""

    def leader_peer_urls(self) -> Sequence[str]:
        """Return the leader's peer URLs; none if there is no leader, or if this member does not know its URLs."""


class PeerFetch(Protocol):
    """One HTTP request to another member: `transport.http1.fetch` or a connection pool. Raises OSError."""

    async def __call__(
        self,
        url: str,
        *,
        method: str = ...,
        body: bytes = ...,
        headers: dict[str, str] = ...,
        timeout_seconds: float,
        dial_seconds: float | None = ...,
        body_bytes_max: int,
    ) -> HttpAnswer: ...


class LeaderAddress:
    """Implements LeaderView with a member and its cluster membership."""

    def __init__(self, raft: RaftStatus, membership: ClusterMembership) -> None:
        self.raft = raft
        self._membership = membership

    @property
    def is_leader(self) -> bool:
        return self.raft.is_leader

    @property
    def leader_id(self) -> int:
        return self.raft.leader_id

    def leader_peer_urls(self) -> Sequence[str]:
        leader = self._membership.find_member(self.raft.leader_id)
        return leader.peer_urls if leader is not None else ()
