"""What a founder concludes from its peers' answers. The rules are pure; founders.py asks.

A founder has no log, and the state `new`. Its flags give it the same member ID after a lost volume as at its first
start. Only its peers can tell the two apart, and silence tells nothing: the silent peer may have the only data.

    a peer lists it with client URLs                               refuse: it has served, and lost its data
    a peer lists it as never started, after a linearizable read    start with that cluster's ID
    a peer is silent, or its cluster does not have this member     wait
    the cluster has served, and the peers with data are a quorum   wait for that read
    a peer has founded the cluster                                 start with its ID
    the founders are no majority of the list                       wait
    a founder has no ticket                                        start with the ID of the flags
    all founders propose the hash of their tickets                 start with that ID
    otherwise                                                      wait

A member acknowledges entries a moment before its client URLs are committed. If it loses its disk just then, it counts
as never started, and its vote could elect a peer that lacks those entries. After the read, a quorum has them.

If all volumes are missing, the members cannot know that, and found an empty cluster. The tickets are random, so that
cluster has another ID, and a returning volume's log cannot mix with it. Founders of upstream, of release 2.0 and with
--found-with-majority have no ticket. That flag also skips the wait for silent peers.

No answer is remembered, because a peer's volume may return. Upstream does not wait, and answers as a member with data.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.embed.settings.errors import AlreadyBootstrapped
from etcdkit.embed.start.states import PeerAnswer, PeerState, QuorumRead
from etcdkit.embed.start.tickets import hash_tickets
from etcdkit.embed.start.waiter import MustWait
from etcdkit.server.bootstrap.new_cluster import NewCluster

# The fields of a founder's notice.
PLAN: Final = "plan"  # the cluster ID of its flags
TICKET: Final = "ticket"
PROPOSAL: Final = "proposal"  # the cluster ID that it is ready to take

type Peers = Mapping[str, PeerAnswer]  # by the name of each other listed member


def check_never_started(planned: NewCluster, peers: Iterable[PeerAnswer]) -> None:
    """Raise AlreadyBootstrapped. Any cluster counts: after a restore or with --auto-join, it has another ID."""
    for peer in peers:
        if (own := peer.find_member(planned.member_id)) and own.client_urls:
            raise AlreadyBootstrapped(planned.member_id)


def is_own_cluster(planned: NewCluster, peer: PeerAnswer) -> bool:
    """Return whether the peer's log begins with the entries that this founder would write."""
    return planned.may_have_id(peer.cluster_id) and peer.find_member(planned.member_id) is not None


def is_waiting_founder(peer: PeerAnswer) -> bool:
    """In release 2.0, only founders say that they have no data."""
    return peer.state == PeerState.NO_DATA and (peer.fields is None or PLAN in peer.fields)


def list_to_read(planned: NewCluster, peers: Peers) -> list[str]:
    """Return the peers through which the founder tries a linearizable read: none before their cluster has served."""
    listing = [name for name, peer in peers.items() if peer.find_member(planned.member_id)]
    return listing if any(member.client_urls for name in listing for member in peers[name].members) else []


def find_cluster_id(
    planned: NewCluster, peers: Peers, reads: Mapping[str, QuorumRead], *, needs_all: bool
) -> int | None:
    """Return the ID with which the founder starts; None if the founders must agree on one. Raise MustWait.

    A read counts as confirmed only if its peer has listed this member again afterwards.
    """
    own = {name: peer for name, peer in peers.items() if is_own_cluster(planned, peer)}
    if confirmed := [peer for name, peer in own.items() if reads.get(name) == QuorumRead.CONFIRMED]:
        return confirmed[0].cluster_id
    for name, peer in peers.items():
        if peer.members and name not in own:
            raise MustWait(_describe_other(planned, name, peer, has_quorum=reads.get(name) == QuorumRead.CONFIRMED))
    _check_all_answer(planned, {name: it for name, it in peers.items() if needs_all or it.state != PeerState.SILENT})
    if len({peer.cluster_id for peer in own.values()}) > 1:
        ids = ", ".join(f"{name} in {format_id(peer.cluster_id)}" for name, peer in own.items())
        raise MustWait(f"the peers are in different clusters ({ids}); their logs say how to keep either one")
    # etcd 3.4 has no such read, so its list of members must do.
    if reads and 2 * len(own) > len(planned.members) and QuorumRead.UNSUPPORTED not in reads.values():
        raise MustWait(f"the cluster exists, but has no leader yet: {', '.join(own)}")
    return next((peer.cluster_id for peer in own.values()), None)


def list_founders(planned: NewCluster, peers: Peers) -> dict[str, Mapping[str, str]]:
    """Return the fields of each peer that founds this cluster, too. Raise MustWait unless they make a majority."""
    founders, others = dict[str, Mapping[str, str]](), []
    for name, peer in peers.items():
        fields, own_plan = peer.fields or {}, format_id(planned.cluster_id)
        if peer.state == PeerState.RESTORED:
            founders[name] = {}
        elif peer.state == PeerState.SILENT:
            others.append(f"{name} does not answer")
        elif not is_waiting_founder(peer):
            others.append(f"{name} has the state `existing`, or --auto-join")
        elif fields.get(PLAN, own_plan) != own_plan:
            others.append(f"{name} has another --initial-cluster, token or restored database")
        else:
            founders[name] = fields
    if 2 * (len(founders) + 1) <= len(planned.members):
        raise MustWait(
            f"a majority of --initial-cluster must start with the same flags and the state `new`: {'; '.join(others)}"
        )
    return founders


def draw_cluster_id(planned: NewCluster, tickets: Iterable[str]) -> int:
    return planned.draw_id(hash_tickets(sorted(tickets)))


def check_proposals(founders: Mapping[str, Mapping[str, str]], cluster_id: int) -> None:
    """Raise MustWait. This member must have proposed the ID before it has asked.

    Then two founders cannot take different IDs: each would have seen the other's last proposal after making its own.
    """
    if late := [name for name, fields in founders.items() if fields.get(PROPOSAL) != format_id(cluster_id)]:
        raise MustWait(f"not yet ready to found the cluster: {', '.join(late)}")


def _check_all_answer(planned: NewCluster, peers: Peers) -> None:
    if silent := [f"{name} ({peer.url}: {why})" for name, peer in peers.items() if (why := _find_doubt(planned, peer))]:
        raise MustWait(f"no answer from {', '.join(silent)}, which may have the cluster's data")


def _find_doubt(planned: NewCluster, peer: PeerAnswer) -> str:
    """Return why the peer may have data that this member does not see; nothing if it has none."""
    match peer.state:
        case PeerState.NO_DATA:
            return ""
        case PeerState.HAS_DATA:
            return "" if peer.members else "it has joined a cluster, and has no log entries yet"
        case PeerState.RESTORED:
            # It has had no election. The IDs are equal if this member has the `db` of the same restore.
            return "" if peer.cluster_id == planned.cluster_id else "it was restored with other data or flags"
        case _:
            return peer.why


def _describe_other(planned: NewCluster, name: str, peer: PeerAnswer, *, has_quorum: bool) -> str:
    place = f"{name} is in cluster {format_id(peer.cluster_id)}"
    if peer.find_member(planned.member_id):
        # Only a cluster with a quorum can be joined.
        join = ", or start without data and with --initial-cluster-state=existing" if has_quorum else ""
        return (
            f"{place}, which lists this member, but began with other data or flags, as after a restore. Restore "
            f"the same snapshot here{join}"
        )
    return (
        f"{place}, which was not founded with this member's flags, or has removed it. Compare --initial-cluster "
        "and its token; to join that cluster, use `etcdctl member add` and --initial-cluster-state=existing"
    )
