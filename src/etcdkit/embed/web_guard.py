"""Builds the guard against web pages from the settings of a member or a v2 proxy."""

import logging
import socket
from typing import Final
from urllib.parse import urlsplit

from etcdkit.api.ops.host_name import BELOW_LOCALHOST
from etcdkit.api.ops.web_guard import WebGuard
from etcdkit.base.go.urls import is_local, parse_url
from etcdkit.embed.settings.config import Config

# By these, a container of Docker or Podman reaches its host. Names below `internal` cannot be registered.
CONTAINER_HOST_NAMES: Final = ("host.docker.internal", "gateway.docker.internal", "host.containers.internal")


def build_web_guard(config: Config, log: logging.Logger) -> WebGuard:
    http_urls = config.listen_client_http_urls or config.listen_client_urls
    return WebGuard(
        origins=config.cors,
        whitelist=config.host_whitelist,
        own_names=known_hosts(config) | {parse_url(url).hostname for url in config.initial_advertise_peer_urls},
        has_loopback_port=any(is_local(url) and parse_url(url).scheme == "http" for url in http_urls),
        log=log,
    )


def known_hosts(config: Config) -> frozenset[str]:
    """Return the names under which the member is known: no attacker decides where these lead."""
    urls = (*config.advertise_client_urls, *config.listen_client_urls, *config.listen_client_http_urls)
    names = {urlsplit(url).hostname or "" for url in urls}
    local_names = (BELOW_LOCALHOST, socket.gethostname().lower(), *CONTAINER_HOST_NAMES)
    return frozenset(names.union(config.host_whitelist or local_names) - {"", "*"})
