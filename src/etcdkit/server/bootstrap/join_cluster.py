"""What a joining member has learnt of an existing cluster. `embed.start.join` and --auto-join ask for it."""

from dataclasses import dataclass

from etcdkit.base.ids import format_id
from etcdkit.state.members import Member


@dataclass(frozen=True, slots=True, kw_only=True)
class ExistingCluster:
    """The ids and members that a joining member gets from an existing cluster."""

    member_id: int
    cluster_id: int
    members: tuple[Member, ...]  # as described by --initial-cluster, with the cluster's ids; sorted by id
    remotes: tuple[Member, ...]  # the same members, as the cluster knows them; sorted by id
    version: str = ""  # with which this member joins, like 3.6.0


@dataclass(frozen=True, slots=True, kw_only=True)
class RemoteCluster:
    cluster_id: int
    members: tuple[Member, ...]  # Invariant: sorted by id, not empty.

    def __str__(self) -> str:
        """Return the text that Go prints."""
        members = " ".join(f"&{member.go_text()}" for member in self.members)
        return f"{{ClusterID:{format_id(self.cluster_id)} Members:[{members}] RemovedMemberIDs:[]}}"
