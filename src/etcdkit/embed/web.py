"""The HTTP/1.1 services of a member: /health, /metrics, JSON gateway, v2 API, dashboard; and those for its peers."""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

from starlette.routing import BaseRoute
from starlette.types import Receive, Scope, Send

from etcdkit.api.gateway.mount import SOCKET_PREFIXES, gateway_routes, note_ignored_name
from etcdkit.api.ops.app import build_metrics_app, build_ops_app
from etcdkit.api.ops.middleware import HttpMiddleware
from etcdkit.api.ops.responses import error_response
from etcdkit.api.ops.web_guard import NoWebPages
from etcdkit.api.v2.leader_since import LeaderSince
from etcdkit.api.v2.plain import PlainKeys
from etcdkit.base.ids import compute_member_id
from etcdkit.embed.dashboard import add_dashboard, make_peer_channels
from etcdkit.embed.grpc_methods import GrpcApi
from etcdkit.embed.ops import ServerOps
from etcdkit.embed.peer_api import build_peer_api
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.restore_notice import read_told
from etcdkit.embed.start.tickets import TicketFile
from etcdkit.embed.tls import MemberTls
from etcdkit.embed.v2_api import build_v2_api
from etcdkit.embed.web_guard import build_web_guard
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.server import Server
from etcdkit.transport.grpc.server import GRPC_OVERHEAD_BYTES
from etcdkit.transport.http1.server import HttpServer

CLOSED_TEXT: Final = "this peer port is closed, because the member has no peers and nothing protects the port"


class Web:
    """The applications, and one HTTP/1.1 server for each kind of port."""

    def __init__(
        self,
        server: Server,
        config: Config,
        tls: MemberTls,
        loop: asyncio.AbstractEventLoop,
        api: GrpcApi,
        leader_since: LeaderSince,
        body_bytes_max: int,
    ) -> None:
        ops = ServerOps(server, api.traffic, api.health.is_serving, lambda: api.health.is_starting)
        v2 = build_v2_api(server, config, leader_since, api.traffic)
        self._peer_channels = make_peer_channels(tls, server.log)
        middleware = _build_client_app(server, config, api, ops, v2.routes)
        self.running_requests = 0  # of clients, over HTTP/1.1, HTTP/2 and WebSockets
        self._clients_app = add_dashboard(middleware, server, config, tls, ops, api.local, self._peer_channels)
        plain = None
        if v2.keys is not None:
            plain = PlainKeys(v2.keys, middleware, server.state.v2store, lambda: server.service.is_stopped, api.traffic)
        self.clients = HttpServer(
            self.clients_app,
            loop=loop,
            body_bytes_max=body_bytes_max,
            socket_prefixes=SOCKET_PREFIXES if config.enable_grpc_gateway else (),
            plain=plain,
            budget=server.budget,
        )
        peer_api = build_peer_api(
            server,
            TicketFile(config.member_path).load().founders,
            _find_token(server, config),
            identifies_members=tls.peer_access.identifies_members,
            is_network_trusted=config.trust_peer_network,
            told=read_told(DataDir(config.data_path), server.cluster_id),
        )
        self.peers_app = NoWebPages(peer_api)
        self.peers = HttpServer(self.peers_app, loop=loop)
        self.closed_app = error_response(CLOSED_TEXT, 403)
        self.closed = HttpServer(self.closed_app, loop=loop)
        self.metrics = HttpServer(build_metrics_app(ops, server.log), loop=loop)

    async def clients_app(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.running_requests += 1
        try:
            await self._clients_app(scope, receive, send)
        finally:
            self.running_requests -= 1

    def close_gracefully(self) -> None:
        """Close idle connections now, the others after their current response."""
        for http in (self.clients, self.peers, self.closed, self.metrics):
            http.close_gracefully()

    def abort(self) -> None:
        """Close what is still open."""
        for http in (self.clients, self.peers, self.closed, self.metrics):
            http.abort()
        self._peer_channels.close()


def _find_token(server: Server, config: Config) -> str | None:
    """Return the cluster's token if the flag can be trusted: `member add` and a restart do not need it."""
    is_founding_id = server.member_id == compute_member_id(config.initial_advertise_peer_urls, config.cluster_token)
    return config.cluster_token if config.auto_join or is_founding_id else None


def _build_client_app(
    server: Server, config: Config, api: GrpcApi, ops: ServerOps, v2_routes: Sequence[BaseRoute]
) -> HttpMiddleware:
    has_gateway = config.enable_grpc_gateway
    message_bytes_max = config.request_bytes_max + GRPC_OVERHEAD_BYTES
    gateway = gateway_routes(
        api.gateway,
        message_bytes_max=message_bytes_max,
        txn_ops_max=config.max_txn_ops,
        is_v2=config.behavior.has_gateway_v2,
    )
    return build_ops_app(
        ops,
        server.log,
        guard=build_web_guard(config, server.log),
        names_count=lambda: has_gateway and config.client_cert_auth and server.auth.is_enabled,
        on_ignored_name=partial(note_ignored_name, api.gateway),
        more_routes=[
            *(gateway if has_gateway else ()),
            *v2_routes,
            *(_pprof_routes() if config.has_pprof else ()),
        ],
    )


def _pprof_routes() -> list[BaseRoute]:
    # Imported here, because it is rarely needed.
    from etcdkit.api.ops.pprof import pprof_routes

    return pprof_routes()
