"""The URLs that a member advertises where it listens on port 0: the ports that the kernel has chosen.

    listens on http://127.0.0.1:0, advertises nothing of its own      -> http://127.0.0.1:41234
    listens on http://0.0.0.0:0, advertises http://10.0.0.5:0         -> http://10.0.0.5:41234

A restart gets other ports, but a member's peer URL is part of its cluster: members of clusters need fixed peer ports.
"""

import dataclasses
from collections.abc import Sequence

from etcdkit.base.go.urls import parse_url
from etcdkit.embed.settings.config import CLIENT_URL_DEFAULT, INITIAL_CLUSTER_DEFAULT, PEER_URL_DEFAULT, Config


def with_real_ports(config: Config, *, client_ports: Sequence[int], peer_ports: Sequence[int]) -> Config:
    """Return the settings with the real ports, in the order of the listen URLs, in what is advertised."""
    clients = _real_urls(config.advertise_client_urls, CLIENT_URL_DEFAULT, config.listen_client_urls, client_ports)
    peers = _real_urls(config.initial_advertise_peer_urls, PEER_URL_DEFAULT, config.listen_peer_urls, peer_ports)
    cluster = config.initial_cluster
    if peers != config.initial_advertise_peer_urls and not config.has_wal:
        # These URLs are known to no other member: it forms a cluster of its own, or the settings name the cluster.
        old = ",".join(f"{config.name}={url}" for url in config.initial_advertise_peer_urls)
        if cluster in (INITIAL_CLUSTER_DEFAULT, old):
            cluster = ",".join(f"{config.name}={url}" for url in peers)
    return dataclasses.replace(
        config, advertise_client_urls=clients, initial_advertise_peer_urls=peers, initial_cluster=cluster
    )


def _real_urls(
    advertised: tuple[str, ...], default: str, listened: tuple[str, ...], ports: Sequence[int]
) -> tuple[str, ...]:
    """Return `advertised` with a real port for each port 0."""
    chosen = [port for url, port in zip(listened, ports, strict=True) if _is_any_port(url)]
    if not chosen:
        return advertised
    if advertised == (default,):
        return tuple(
            _with_port(url, port) if _is_any_port(url) else url for url, port in zip(listened, ports, strict=True)
        )
    remaining = iter(chosen)
    return tuple(_with_port(url, next(remaining, chosen[-1])) if _is_any_port(url) else url for url in advertised)


def _is_any_port(text: str) -> bool:
    url = parse_url(text)
    return not url.is_socket and url.port == "0"


def _with_port(text: str, port: int) -> str:
    url = parse_url(text)
    return f"{url.scheme}://{url.host.rpartition(':')[0]}:{port}"
