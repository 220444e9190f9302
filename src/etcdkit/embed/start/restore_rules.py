"""What a restored member concludes from a peer's answer, apart from its vote. The rules are pure; restored.py asks."""

from etcdkit.base.ids import format_id
from etcdkit.embed.start.agreement_rules import has_served, read_outcome
from etcdkit.embed.start.states import PeerAnswer, PeerState
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.restore_record import RestoreOutcome


def has_same_restore(peer: PeerAnswer, base_id: int) -> bool:
    """Return whether the peer has begun with the same content and members."""
    unchanged = RestoreOutcome(base_id=base_id, cluster_id=base_id, revision=0)
    return peer.cluster_id == base_id or read_outcome(peer, unchanged) is not None


def describe_absent(name: str, peer: PeerAnswer, cluster: NewCluster) -> str:
    """Return why a listed member does not count."""
    if peer.state == PeerState.NO_DATA:
        return f"{name} has no data"
    if not peer.cluster_id:
        return f"no answer from {name}"
    if not has_same_restore(peer, cluster.cluster_id):
        ids = f"its cluster ID is {format_id(peer.cluster_id)}, and ours {format_id(cluster.cluster_id)}"
        return f"{name} has other data or flags: {ids}"
    if peer.state == PeerState.RESTORED:
        return f"{name} is not ready yet"
    place = f"{name} runs from an earlier restore of this data"
    if has_served(cluster.member_id, peer.cluster_id, [peer]):
        return f"{place}, in which this member has served. Restore {name}, too, or replace this member"
    if not peer.find_member(cluster.member_id):
        return f"{place}, and does not list this member"
    return f"{place}, and has no leader. Start its other members, or restore {name} again"


def is_second_copy(peer: PeerAnswer, *, cluster_id: int, member_id: int, own_urls: set[str]) -> bool:
    """Return whether a former peer was restored to be alone, too. The IDs are those of the placeholder."""
    if peer.state != PeerState.HAS_DATA:
        return peer.state == PeerState.RESTORED_ALONE
    if peer.cluster_id == cluster_id:
        return True
    # The cluster that this restore replaces may have grown from such a restore, too. This host has served in it.
    if any(member.client_urls and not own_urls.isdisjoint(member.peer_urls) for member in peer.members):
        return False
    return peer.find_member(member_id) is not None
