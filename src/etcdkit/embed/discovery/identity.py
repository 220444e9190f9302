"""Decides the identity of a starting member: its ids and its cluster, from log, flags, discovery and the other members.

    has a WAL           the WAL contains them; nothing is asked
    new                 --initial-cluster or discovery  -> a founder, which must still ask its peers (founders.py)
    existing            --initial-cluster gives the URLs, the peers give the ids  -> a new member with an empty log

Sources for the list of members

    --initial-cluster                            the flag
    --discovery-srv                              DNS, asked before anything else
    --discovery, --discovery-endpoints           a service where members register; its token is part of the ids' hash

Upstream: Config.PeerURLsMapAndToken, ServerConfig.VerifyBootstrap, VerifyJoinExisting, etcdserver.NewServer.
"""

from __future__ import annotations

import dataclasses
import logging
from collections.abc import Mapping

from etcdkit.base.log import log_warn
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import check_members, has_duplicate_url, pairs_text, parse_initial_cluster
from etcdkit.server.bootstrap.join_cluster import JoinRefused, join
from etcdkit.server.bootstrap.new_cluster import plan_members
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.url_resolution import wait_difference
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.transport.http1.fetch import fetch

Cluster = Mapping[str, tuple[str, ...]]


async def decide_identity(config: Config, log: logging.Logger, ask: Ask = fetch) -> Identity:
    """Return the identity of this member. Raise StartError if it cannot start; never StorageError."""
    if config.has_wal:
        return _of_restart(config, log)
    cluster = await _described_cluster(config, log)
    if config.initial_cluster_state == "existing":
        return await _of_join(config, cluster, log, ask)
    return await _of_new_cluster(config, cluster, log)


def _of_restart(config: Config, log: logging.Logger) -> Identity:
    """Return the identity in the WAL. The flags complete it if the first start was interrupted before that."""
    if config.has_discovery_service:
        text = "discovery token is ignored since cluster already initialized; valid logs are found"
        log_warn(log, text, wal_dir=str(config.wal_path))
    try:
        cluster = parse_initial_cluster(config.initial_cluster)
    except StartError:
        cluster = {}
    is_named = config.name in cluster
    return dataclasses.replace(
        _identity(config, cluster if is_named else {}),
        is_new_cluster=config.initial_cluster_state == "new" and is_named,
    )


async def _described_cluster(config: Config, log: logging.Logger) -> Cluster:
    """Return the members as far as they are known without asking other members. Raise StartError."""
    if config.has_discovery_service:
        return {config.name: config.initial_advertise_peer_urls}
    if config.discovery_srv:
        # Imported here, as below: few members need discovery.
        from etcdkit.embed.discovery.dns import find_cluster_in_dns

        return await find_cluster_in_dns(config, log)
    return parse_initial_cluster(config.initial_cluster)


async def _of_join(config: Config, cluster: Cluster, log: logging.Logger, ask: Ask) -> Identity:
    check_members(config, cluster)
    if config.has_discovery_service:
        raise StartError("discovery URL should not be set when joining existing initial cluster")
    try:
        existing_cluster = await join(
            plan_members(cluster, config.cluster_token), config.name, log, ask, behave_as=config.behave_as
        )
    except JoinRefused as error:
        raise StartError(str(error)) from None
    return dataclasses.replace(_identity(config, cluster), existing_cluster=existing_cluster, is_new_cluster=False)


async def _of_new_cluster(config: Config, cluster: Cluster, log: logging.Logger) -> Identity:
    difference = await wait_difference(config.initial_advertise_peer_urls, cluster.get(config.name, ()))
    check_members(config, cluster, difference)
    identity = _identity(config, cluster)
    if not config.has_discovery_service:
        return identity
    from etcdkit.embed.discovery.discovery import join_discovered_cluster

    found = await join_discovered_cluster(config, identity.new_cluster().member_id, log)
    if has_duplicate_url(found):
        raise StartError(f"discovery cluster {pairs_text(found)} has duplicate url")
    return _identity(config, found)


def _identity(config: Config, cluster: Cluster) -> Identity:
    return Identity(
        name=config.name,
        initial_advertise_peer_urls=config.initial_advertise_peer_urls,
        initial_cluster_token=config.cluster_token,
        initial_cluster=cluster,
    )
