"""Discovery: members that share a token and a service, but do not know each other, form a new cluster.

Each member registers under the token as `name=url,...`, and waits until the number of members that the token's size
demands have registered. The first ones, in the order of registration, are the cluster; later ones are refused.

    --discovery URL                                   v2 keys of another etcd (`embed.discovery.v2`)
    --discovery-endpoints E --discovery-token T       v3 keys of another etcd, as of 3.6 (`embed.discovery.v3`)
"""

import logging

from etcdkit.embed.discovery.attempts import DUPLICATE_NAME, INVALID_PEER_URL, INVALID_URL, Refused
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import DiscoveryFailed, StartError
from etcdkit.embed.settings.initial_cluster import pairs_text, parse_initial_cluster


async def join_discovered_cluster(config: Config, member_id: int, log: logging.Logger) -> dict[str, tuple[str, ...]]:
    """Register this member and return the cluster's peer URLs by member name. Raise DiscoveryFailed."""
    own = pairs_text({config.name: config.initial_advertise_peer_urls})
    try:
        if config.discovery:
            # Imported here because most members do not use discovery.
            from etcdkit.embed.discovery.v2 import V2Discovery

            values, size = await V2Discovery(config.discovery, config.discovery_proxy, member_id, log).join(own)
            return read_registrations(values, size, is_v2=True)
        from etcdkit.embed.discovery.v3 import discover_v3

        values, size = await discover_v3(config, member_id, own, log)
        return read_registrations(values, size, is_v2=False)
    except Refused as error:
        raise DiscoveryFailed(str(error), token=config.cluster_token) from None


async def find_discovered_cluster(config: Config, log: logging.Logger) -> dict[str, tuple[str, ...]]:
    """Return the peer URLs by member name of the --discovery cluster, without joining it. Raise DiscoveryFailed."""
    from etcdkit.embed.discovery.v2 import V2Discovery

    try:
        values, size = await V2Discovery(config.discovery, config.discovery_proxy, None, log).find_cluster()
        return read_registrations(values, size, is_v2=True)
    except Refused as error:
        raise DiscoveryFailed(str(error), token=config.discovery) from None


def read_registrations(values: list[str], size: int, *, is_v2: bool) -> dict[str, tuple[str, ...]]:
    """Return the members in the registrations `values`. Raise Refused."""
    try:
        members = parse_initial_cluster(",".join(values))
    except StartError:
        raise Refused(INVALID_URL if is_v2 else INVALID_PEER_URL) from None
    if len(members) != size:
        raise Refused(DUPLICATE_NAME)
    return members
