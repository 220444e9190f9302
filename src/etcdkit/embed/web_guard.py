"""Builds the guard against web pages from the settings of a member or a v2 proxy."""

from __future__ import annotations

from urllib.parse import urlsplit

from etcdkit.api.ops.web_guard import WebGuard
from etcdkit.base.go.urls import is_local, parse_url
from etcdkit.embed.settings.config import Config


def build_web_guard(config: Config) -> WebGuard:
    http_urls = config.listen_client_http_urls or config.listen_client_urls
    return WebGuard(
        origins=config.cors,
        whitelist=config.host_whitelist,
        own_names=known_hosts(config) | {parse_url(url).hostname for url in config.initial_advertise_peer_urls},
        has_loopback_port=any(is_local(url) and parse_url(url).scheme == "http" for url in http_urls),
    )


def known_hosts(config: Config) -> frozenset[str]:
    """Return the names under which the member is known: no attacker decides where these lead."""
    urls = (*config.advertise_client_urls, *config.listen_client_urls, *config.listen_client_http_urls)
    names = {urlsplit(url).hostname or "" for url in urls}
    return frozenset((names | set(config.host_whitelist)) - {"", "*"})
