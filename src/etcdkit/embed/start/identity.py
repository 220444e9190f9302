"""What the flags and a discovery say of a member's cluster, before any peer is asked.

    --initial-cluster                            the flag lists the members
    --discovery-srv                              DNS lists them
    --discovery, --discovery-endpoints           a service where members register; its token is part of the ids' hash

Upstream: Config.PeerURLsMapAndToken, ServerConfig.VerifyBootstrap, VerifyJoinExisting, etcdserver.NewServer.
"""

import logging
from collections.abc import Mapping
from dataclasses import replace

from etcdkit.base.log import log_warn
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import check_members, has_duplicate_url, pairs_text, parse_initial_cluster
from etcdkit.embed.start.facts import read_listed
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.start.tickets import Tickets
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.url_resolution import wait_difference
from etcdkit.server.datadir.plan import Plan

type Cluster = Mapping[str, tuple[str, ...]]


def identify_restart(host: StartHost[object], plan: Plan, tickets: Tickets) -> Identity:
    """The log has the IDs. The result only completes a first start that was interrupted before its first entries."""
    config = host.config
    if config.has_discovery_service:
        text = "discovery token is ignored since cluster already initialized; valid logs are found"
        log_warn(host.log, text, wal_dir=str(config.wal_path))
    listed = read_listed(config)
    is_named = config.name in listed
    identity = replace(
        _identity(config, listed if is_named else {}),
        is_new_cluster=config.initial_cluster_state == "new" and is_named,
        joined_version=tickets.version,
        cluster_id=tickets.cluster_id,
    )
    return with_restored_content(host, plan, identity)


def with_restored_content(host: StartHost[object], plan: Plan, identity: Identity) -> Identity:
    """If only the `db` of a restore was put in place, its content must count in the cluster's ID all the same."""
    has_only_db = plan.source.is_just_restored and plan.facts.log.hard_state.is_empty()
    if not (has_only_db and identity.is_new_cluster and len(identity.initial_cluster) > 1):
        return identity
    return replace(identity, cluster_id=host.restored.plan_replacement(plan.facts, identity.new_cluster()).cluster_id)


async def identify_joiner(config: Config, log: logging.Logger) -> Identity:
    """Return the identity of a member with the state `existing`, still without its IDs. Raise StartError."""
    cluster = await _described_cluster(config, log)
    check_members(config, cluster)
    if config.has_discovery_service:
        raise StartError("discovery URL should not be set when joining existing initial cluster")
    return replace(_identity(config, cluster), is_new_cluster=False)


async def identify_founder(config: Config, log: logging.Logger) -> Identity:
    """Return the identity of a member with the state `new`; register it at a discovery service. Raise StartError."""
    cluster = await _described_cluster(config, log)
    difference = await wait_difference(config.initial_advertise_peer_urls, cluster.get(config.name, ()))
    check_members(config, cluster, difference)
    identity = _identity(config, cluster)
    if not config.has_discovery_service:
        return identity
    from etcdkit.embed.discovery.discovery import join_discovered_cluster  # few members need discovery

    found = await join_discovered_cluster(config, identity.new_cluster().member_id, log)
    if has_duplicate_url(found):
        raise StartError(f"discovery cluster {pairs_text(found)} has duplicate url")
    return _identity(config, found)


async def _described_cluster(config: Config, log: logging.Logger) -> Cluster:
    """Return the members as far as they are known without asking other members. Raise StartError."""
    if config.has_discovery_service:
        return {config.name: config.initial_advertise_peer_urls}
    if config.discovery_srv:
        from etcdkit.embed.discovery.dns import find_cluster_in_dns  # as above

        return await find_cluster_in_dns(config, log)
    return parse_initial_cluster(config.initial_cluster)


def _identity(config: Config, cluster: Cluster) -> Identity:
    return Identity(
        name=config.name,
        initial_advertise_peer_urls=config.initial_advertise_peer_urls,
        initial_cluster_token=config.cluster_token,
        initial_cluster=cluster,
    )
