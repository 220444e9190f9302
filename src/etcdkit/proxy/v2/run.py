"""Runs the v2 proxy: finds the cluster, listens on the client URLs. Upstream: etcdmain.startProxy."""

import asyncio
import logging
import random
from collections.abc import Callable
from typing import Final

from etcdkit.base.go.urls import parse_url
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.discovery.discovery import find_discovered_cluster
from etcdkit.embed.discovery.dns import find_cluster_in_dns
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.initial_cluster import parse_initial_cluster
from etcdkit.embed.settings.protection import check_client_certificates
from etcdkit.embed.tls import MemberTls
from etcdkit.embed.web_guard import build_web_guard
from etcdkit.proxy.v2.app import V2Proxy
from etcdkit.proxy.v2.director import Director
from etcdkit.proxy.v2.members import FILE_NAME, KnownMembers, read_cluster_file
from etcdkit.proxy.v2.upstream import Upstream, UpstreamTimeouts
from etcdkit.transport.http1.server import HttpServer
from etcdkit.transport.listener import Listener
from etcdkit.transport.mux import Mux

READONLY: Final = "readonly"
# The flag accepts any number of milliseconds, but the loop's timers have a limit.
SECONDS_MAX: Final = 365 * 24 * 3600.0


async def serve_v2_proxy(
    config: Config, log: logging.Logger, *, on_ready: Callable[[], None], until: asyncio.Event
) -> None:
    """Run the proxy until `until` is set. Raise StartError or OSError if it cannot start."""
    log_info(log, "v2 API proxy starting")
    loop = asyncio.get_running_loop()
    _check_tls(config)
    check_client_certificates(config)
    tls = MemberTls(config, log, loop)
    config.proxy_path.mkdir(mode=0o700, parents=True, exist_ok=True)
    path = config.proxy_path / FILE_NAME
    members = KnownMembers(path, await _find_peer_urls(config, log), tls.fetch, log)
    director = Director(
        members.find_client_urls,
        failure_wait_seconds=_seconds(config.proxy_failure_wait_ms),
        refresh_seconds=_seconds(config.proxy_refresh_interval_ms),
        rng=random.Random(),
        log=log,
    )
    timeouts = UpstreamTimeouts(
        dial=_seconds(config.proxy_dial_timeout_ms) or None,
        write=_seconds(config.proxy_write_timeout_ms) or None,
        read=_seconds(config.proxy_read_timeout_ms) or None,
    )
    upstream = Upstream(tls.client_of_members(), timeouts)
    proxy = V2Proxy(
        director, upstream, is_readonly=config.proxy == READONLY, guard=build_web_guard(config, log), log=log
    )
    server = HttpServer(proxy, loop=loop)
    await director.refresh()
    listeners = [_make_listener(url, server, tls, loop, log) for url in config.listen_client_urls]
    refreshing = loop.create_task(director.keep_refreshing())
    try:
        for url, listener in zip(config.listen_client_urls, listeners, strict=True):
            await listener.start()
            log_info(log, "v2 proxy started listening on client requests", host=url)
        on_ready()
        await until.wait()
    finally:
        refreshing.cancel()
        for listener in listeners:
            listener.close()
        server.abort()
        upstream.close()


def _seconds(milliseconds: int) -> float:
    return min(milliseconds / 1_000, SECONDS_MAX)


def _check_tls(config: Config) -> None:
    if config.cert_file or config.key_file or config.auto_tls:
        return
    for url in map(parse_url, config.listen_client_urls):
        if url.is_secure:
            raise StartError(f"cannot listen on TLS for {url.address}: KeyFile and CertFile are not presented")


def _make_listener(
    text: str, server: HttpServer, tls: MemberTls, loop: asyncio.AbstractEventLoop, log: logging.Logger
) -> Listener:
    url = parse_url(text)
    mux = Mux(loop=loop, http2=None, http1=server, tls=tls.client_http_server(text), log=log)
    if url.is_socket:
        return Listener("", 0, mux.connection, loop=loop, unix_path=url.address)
    return Listener(url.hostname, int(url.port or 0), mux.connection, loop=loop)


async def _find_peer_urls(config: Config, log: logging.Logger) -> list[str]:
    """Return the peer URLs in the cluster file; at the first start, those from the flags or discovery."""
    path = config.proxy_path / FILE_NAME
    known = read_cluster_file(path)
    if known is not None:
        for setting, name in ((config.discovery, "discovery token"), (config.discovery_srv, "DNS SRV discovery")):
            if setting:
                text = f"{name} ignored since the proxy has already been initialized; valid cluster file found"
                log_warn(log, text, cluster_file=str(path))
        log_info(log, "proxy using peer URLS from cluster file", peer_urls=known, cluster_file=str(path))
        return known
    if config.discovery_endpoints:
        raise StartError("a v2 proxy finds its cluster by --discovery, not by --discovery-endpoints")
    if config.discovery:
        members = await find_discovered_cluster(config, log)
    elif config.discovery_srv:
        members = await find_cluster_in_dns(config, log, is_member=False)
    else:
        members = parse_initial_cluster(config.initial_cluster)
    urls = sorted(url for group in members.values() for url in group)
    log_info(log, "proxy using peer URLS", peer_urls=urls)
    return urls
