"""The listeners of a member: binds its ports, and gives each connection to the right protocol.

    client port     gRPC; HTTP/1.1: JSON gateway, v2 API, /health, /metrics
    peer port       raft streams, requests of other members; gRPC up to 3.5
    metrics port    /health, /metrics

The ports are bound before the member starts, so that a port in use fails at once; they accept connections later.
As in etcd, a client port may be given with both http and https, and then serves both.
"""

import asyncio
import functools
import logging
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Final

from etcdkit.base.go.urls import Url, parse_url
from etcdkit.base.log import log_error, log_info
from etcdkit.embed.dashboard_url import find_dashboard_url
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.waiter import Waiter
from etcdkit.embed.startup_log import log_dashboard
from etcdkit.embed.tls import MemberTls
from etcdkit.transport.listener import Listener
from etcdkit.transport.mux import RESERVED_BY_PEERS, Mux, ProtocolServer

if TYPE_CHECKING:
    from starlette.types import ASGIApp

# Longer than the first start of a cluster whose members start together.
SHORT_WAIT_SECONDS: Final = 3.0


class Listeners:
    """All ports of one member."""

    def __init__(self, config: Config, log: logging.Logger, loop: asyncio.AbstractEventLoop) -> None:
        self._config = config
        self._log = log
        self._loop = loop
        self._all: list[Listener] = []  # One entry for each URL.
        self._muxes: list[Mux] = []
        self.dashboard_urls: list[str] = []  # Known once clients are served.

    @property
    def client_endpoints(self) -> list[str]:
        """Return `host:port` (the real port if 0 was requested) or `unix://...` of each client listener."""
        texts = self._config.listen_client_urls
        return [
            text if url.is_socket else f"{url.hostname}:{listener.port}"
            for text, url, listener in zip(texts, map(parse_url, texts), self._all[: len(texts)], strict=True)
        ]

    @property
    def client_ports(self) -> list[int]:
        """Return the real port of each client URL; 0 for a unix socket."""
        return [listener.port for listener in self._all[: len(self._config.listen_client_urls)]]

    @property
    def peer_ports(self) -> list[int]:
        """Return the real port of each peer URL; 0 for a unix socket."""
        return [listener.port for listener in self._of_peers]

    def bind(self) -> None:
        """Raise OSError if a port is not available."""
        config = self._config
        self._all, self._muxes = [], []
        self._add(config.listen_client_urls, may_share=True)
        self._add(config.listen_client_http_urls, may_share=True)
        self._add(config.listen_peer_urls, may_share=False)
        self._add(config.listen_metrics_urls, may_share=False)
        try:
            self._bind_peers()
            for listener in self._all:
                listener.bind()
        except OSError:
            for listener in self._all:
                listener.close()
            raise

    def _bind_peers(self) -> None:
        """Bind the peer ports, first as in etcd: if several addresses are in use, the error names the same one."""
        try:
            for listener in self._of_peers:
                listener.bind()
        except OSError as error:
            log_error(self._log, "creating peer listener failed", error=str(error))
            raise

    @property
    def _of_clients(self) -> list[Listener]:
        return self._all[: len(self._config.listen_client_urls) + len(self._config.listen_client_http_urls)]

    @property
    def _of_monitors(self) -> list[Listener]:
        return self._all[len(self._of_clients) + len(self._of_peers) :]

    @property
    def _of_peers(self) -> list[Listener]:
        first = len(self._of_clients)
        return self._all[first : first + len(self._config.listen_peer_urls)]

    def _add(self, texts: Sequence[str], *, may_share: bool) -> None:
        """Add a listener and a mux for each URL. With `may_share`, URLs with the same address have one listener."""
        shared: dict[tuple[bool, str], tuple[Listener, dict[bool, int]]] = {}
        for url in map(parse_url, texts):
            key = (url.is_socket, url.address)
            is_any_port = not url.is_socket and not int(url.port or 0)
            if key not in shared or is_any_port or not may_share:
                slots: dict[bool, int] = {}
                shared[key] = self._make(url, functools.partial(self._accept, slots)), slots
            listener, slots = shared[key]
            slots[url.is_secure] = len(self._muxes)
            self._all.append(listener)
            self._muxes.append(Mux(loop=self._loop, http2=None, http1=None))

    def _accept(self, slots: dict[bool, int]) -> asyncio.Protocol:
        """Return the protocol of a connection. `slots`: the indexes of its port's muxes, by whether they have TLS."""
        if len(slots) == 2:
            return self._muxes[slots[False]].connection(secure=self._muxes[slots[True]])
        (slot,) = slots.values()
        return self._muxes[slot].connection()

    def _make(self, url: Url, accept: Callable[[], asyncio.Protocol]) -> Listener:
        return Listener(
            "" if url.is_socket else url.hostname,
            0 if url.is_socket else int(url.port or 0),
            accept,
            loop=self._loop,
            unix_path=url.address if url.is_socket else "",
            reuse_port=self._config.socket_reuse_port,
            reuse_address=True,
            log=self._log,
        )

    def connect(self, muxes: list[Mux]) -> None:
        """Set what serves the connections, in the order of the ports: clients, HTTP clients, peers, metrics."""
        self._muxes = muxes

    async def listen_to_peers(self) -> None:
        for url, listener in zip(self._config.listen_peer_urls, self._of_peers, strict=True):
            await listener.start()
            log_info(self._log, "serving peer traffic", address=parse_url(url).address)

    async def listen_to_monitors(self) -> None:
        for listener in self._of_monitors:
            await listener.start()

    @asynccontextmanager
    async def serving_peers_early(self, http1: ProtocolServer, tls: MemberTls, waiter: Waiter) -> AsyncIterator[None]:
        """Serve the ports before there is a server: `http1` for peers, and the health of a waiting member for others.

        The caller closes the connections of `http1`.
        """
        from etcdkit.embed.waiting_health import WaitingServers  # a usual start needs no HTTP/1.1

        config, servers = self._config, WaitingServers(waiter, self._log, self._loop)
        mux = functools.partial(Mux, loop=self._loop, http2=None, http1=servers.clients)
        peer_mux = functools.partial(mux, http1=http1, reserved_descriptors=RESERVED_BY_PEERS)
        muxes = self._muxes = [
            *(mux(http2=servers.grpc, tls=tls.client_server(url)) for url in config.listen_client_urls),
            *(mux(tls=tls.client_http_server(url)) for url in config.listen_client_http_urls),
            *(peer_mux(tls=tls.peer_server(url)) for url in config.listen_peer_urls),
            *(mux(http1=servers.monitors, tls=tls.metrics_server(url)) for url in config.listen_metrics_urls),
        ]
        opening = self._loop.create_task(self._listen_to_clients_early(waiter))
        try:
            for listener in self._of_peers + self._of_monitors:
                await listener.start()
            yield
        finally:
            opening.cancel()
            for listener in self._all:
                listener.pause()
            for each in muxes:
                each.close()
            servers.abort()

    async def _listen_to_clients_early(self, waiter: Waiter) -> None:
        """During a short wait, clients stay in the kernel's queue, and are served afterwards."""
        await asyncio.sleep(SHORT_WAIT_SECONDS)
        while not waiter.status:
            await asyncio.sleep(SHORT_WAIT_SECONDS)
        for listener in self._of_clients:
            await listener.start()

    @asynccontextmanager
    async def answering_peers(self, application: ASGIApp, tls: MemberTls, waiter: Waiter) -> AsyncIterator[None]:
        """Let `application` serve the peer ports before there is a server."""
        from etcdkit.transport.http1.server import HttpServer  # as above

        http = HttpServer(application, loop=self._loop)
        try:
            async with self.serving_peers_early(http, tls, waiter):
                yield
        finally:
            http.abort()

    async def listen_to_clients(self) -> None:
        config = self._config
        for listener in self._of_clients:
            await listener.start()
        # With ports for HTTP, which come last, the others serve only gRPC.
        http_urls = config.listen_client_http_urls or config.listen_client_urls
        for url, listener in zip(http_urls, self._of_clients[-len(http_urls) :], strict=True):
            log_dashboard(self._log, config, parse_url(url), listener.port)
            if dashboard_url := find_dashboard_url(config, parse_url(url), listener.port):
                self.dashboard_urls.append(dashboard_url)
        log_info(self._log, "ready to serve client requests")
        for url in (*config.listen_client_urls, *config.listen_client_http_urls):
            if parse_url(url).is_secure:
                text = "serving client traffic securely"
            else:
                text = "serving client traffic insecurely; this is strongly discouraged!"
            log_info(self._log, text, address=parse_url(url).address)

    def close_to_clients(self) -> None:
        """Refuse new client connections. Those that are established already will be served."""
        for listener in self._of_clients:
            listener.drain()

    def close(self) -> None:
        for listener in self._all:
            listener.close()
        for mux in self._muxes:
            mux.close()
