"""The start of an empty member with --initial-cluster-state=existing.

The member gets the ids and the members from the cluster, and checks its version. Its log stays empty.

It fails at once if there is no cluster, as upstream does. But founders wait for its answer. So beside a waiting founder
it waits, too, and shows that it has no data. It never founds.

Upstream: server/etcdserver/cluster_util.go, membership.ValidateClusterAndAssignIDs.
"""

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from etcdkit.base.behavior import AUTO
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.start.founder_rules import is_waiting_founder
from etcdkit.embed.start.founders import VOLUME_APPEARED
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.start.identity import identify_joiner
from etcdkit.embed.start.peers import MEMBERS_PATH, ask_member, ask_peer
from etcdkit.embed.start.states import Notice, PeerState, Silence
from etcdkit.embed.start.waiter import MustWait
from etcdkit.server.bootstrap.join_cluster import ExistingCluster, RemoteCluster
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.url_resolution import wait_difference
from etcdkit.server.bootstrap.version_check import Ask, choose_version, has_cluster_version
from etcdkit.server.datadir.decide import refuse_missing_log
from etcdkit.server.datadir.plan import Plan
from etcdkit.state.members import Member

# As upstream: enough for a connection and an election in between.
JOIN_SECONDS_MAX: Final = 10.0
PAUSE_SECONDS_MAX: Final = 0.5
WAITING_TEXT: Final = "this member has the state `existing`, and waits for the cluster"
ADVICE: Final = (
    "Start every member of --initial-cluster, and a majority with --initial-cluster-state=new or restored data"
)

_WARNINGS: Final[frozendict[Silence | None, str]] = frozendict(
    {Silence.NO_RESPONSE: "failed to get cluster response", Silence.NO_CLUSTER_ID: "failed to parse cluster ID"}
)


class JoinRefused(StartError):
    """No member answered, or the cluster does not fit --initial-cluster or our version. `str()` is etcd's text."""


async def join_cluster(host: StartHost[object], plan: Plan) -> Identity:
    """Return the identity with the IDs that the cluster has. Raise StartError or StorageError."""
    config = host.config
    ask = partial(host.ask, dial_seconds=config.peer_dial_seconds)
    identity = await identify_joiner(config, host.log)
    planned = identity.new_cluster()
    if plan.applied_index:
        raise refuse_missing_log(plan.facts)  # now, or it would tell its peers that it has no data
    async with host.answering(lambda: Notice(PeerState.STARTING if host.has_log() else PeerState.NO_DATA)):
        await _wait_for_founders(host, planned)
        joined = await join(planned.members, config.name, host.log, ask, behave_as=config.behave_as)
    return replace(identity, existing_cluster=joined)


async def _wait_for_founders(host: StartHost[object], planned: NewCluster) -> None:
    """Return at once unless the cluster is being founded, and then once it has a version."""
    others = [member for member in planned.members if member.id != planned.member_id]
    is_founding = False

    async def attempt() -> None:
        nonlocal is_founding
        peers = await asyncio.gather(*(ask_member(member, host.ask) for member in others))
        if host.has_log():
            raise StartError(VOLUME_APPEARED)
        founders = [
            member.name
            for member, peer in zip(others, peers, strict=True)
            if is_waiting_founder(peer) or peer.state == PeerState.RESTORED
        ]
        # Founders may have started just now, after this member's answer, and before it could ask them.
        has_founded = any(planned.may_have_id(peer.cluster_id) for peer in peers)
        is_founding = is_founding or bool(founders) or has_founded
        running = [peer.url for peer in peers if peer.members]
        if not is_founding or any(await asyncio.gather(*(has_cluster_version(url, host.ask) for url in running))):
            return
        if founders:
            raise MustWait(f"{', '.join(sorted(founders))} cannot bootstrap it yet; their logs say why")
        raise MustWait("it has no leader yet" if running else "the members with the state `new` no longer answer")

    await host.waiter.repeat(attempt, WAITING_TEXT, pause_seconds_max=PAUSE_SECONDS_MAX, advice=ADVICE)


async def join(
    members: Sequence[Member], name: str, log: logging.Logger, ask: Ask, *, behave_as: str = AUTO
) -> ExistingCluster:
    """Return the ids for the member `name` of the cluster that `members` describe. Raise JoinRefused."""
    own = next(member for member in members if member.name == name)
    urls = sorted(url for member in members if member.id != own.id for url in member.peer_urls)
    try:
        cluster = await _ask_for_cluster(urls, log, ask)
    except JoinRefused as error:
        raise JoinRefused(f"cannot fetch cluster info from peer urls: {error}") from None
    try:
        known = await _match_members(members, cluster.members)
    except JoinRefused as error:
        raise JoinRefused(f"error validating peerURLs {cluster}: {error}") from None
    member_id = next(member.id for member in known if member.name == name)
    behavior = await choose_version(known, member_id, behave_as, log, ask)
    if behavior is None:
        raise JoinRefused("incompatible with current running cluster")
    return ExistingCluster(
        member_id=member_id,
        cluster_id=cluster.cluster_id,
        members=known,
        remotes=cluster.members,
        version=behavior.cluster_version,
    )


async def _ask_for_cluster(urls: list[str], log: logging.Logger, ask: Ask) -> RemoteCluster:
    """Return the cluster that the first answering URL describes. Raise JoinRefused."""
    for url in urls:
        peer = await ask_peer(url, ask, timeout_seconds=JOIN_SECONDS_MAX)
        if peer.members:
            return RemoteCluster(cluster_id=peer.cluster_id, members=peer.members)
        if peer.state == PeerState.HAS_DATA:
            raise JoinRefused("failed to get raft cluster member(s) from the given URLs")
        text = _WARNINGS.get(peer.silence, "failed to unmarshal cluster response")
        log_warn(log, text, address=url + MEMBERS_PATH, error=peer.why)
    raise JoinRefused("could not retrieve cluster information from the given URLs")


async def _match_members(described: Sequence[Member], existing: Sequence[Member]) -> tuple[Member, ...]:
    """Return the described members with the ids of the existing ones. Raise JoinRefused."""
    if len(described) != len(existing):
        raise JoinRefused("member count is unequal")
    ids: dict[str, int] = {}
    for member in existing:
        difference = ""
        for candidate in described:
            difference = await wait_difference(member.peer_urls, candidate.peer_urls)
            if not difference:
                ids[candidate.name] = member.id
                break
        if difference:
            raise JoinRefused(
                f"PeerURLs: no match found for existing member ({format_id(member.id)}, "
                f"[{' '.join(member.peer_urls)}]), last resolver error ({difference})"
            )
    if len(ids) != len(described):
        # Upstream would continue with two members that have the same id.
        raise JoinRefused("member count is unequal")
    return tuple(sorted((replace(member, id=ids[member.name]) for member in described), key=lambda member: member.id))
