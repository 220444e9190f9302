"""What the steps of --auto-join ask of a cluster at its client ports."""

from collections.abc import Sequence
from typing import Final, Protocol

from etcdkit.server.bootstrap.join_cluster import RemoteCluster
from etcdkit.state.members import Member

WAITING_TEXT: Final = "auto-join: waiting"


class ClusterClient(Protocol):
    """etcd's Cluster service at a client URL. All methods raise EtcdError; a change may then still take effect."""

    async def list_members(self, url: str, /) -> RemoteCluster:
        """A linearizable read: it succeeds only if the cluster has a quorum."""

    async def add_learner(self, url: str, peer_urls: Sequence[str], /) -> tuple[int, tuple[Member, ...]]:
        """Return the new member's id, and all members."""

    async def remove(self, url: str, member_id: int, /) -> None: ...

    async def promote(self, url: str, member_id: int, /) -> None: ...
