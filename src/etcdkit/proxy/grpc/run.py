"""Runs the gRPC proxy: connects the parts, listens, registers. Upstream: server/etcdmain/grpc_proxy.go."""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass

from starlette.routing import BaseRoute

from etcdkit.api.ops.web_guard import NoWebPages
from etcdkit.base.errors import EtcdError
from etcdkit.base.go.urls import UrlError, parse_url, split_host_port
from etcdkit.base.host.memory_limit import default_budget_bytes, find_memory_limit
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.embed.sd_notify import notify_ready
from etcdkit.embed.settings.errors import StartError
from etcdkit.proxy.discovery import SrvSettings, discover_endpoints
from etcdkit.proxy.grpc.cluster import Registry
from etcdkit.proxy.grpc.forwarding import Forwarding
from etcdkit.proxy.grpc.http_app import ProxyHttp
from etcdkit.proxy.grpc.keep_alive import KeepAliveProxy
from etcdkit.proxy.grpc.kv import KvProxy
from etcdkit.proxy.grpc.lease import LeaseProxy
from etcdkit.proxy.grpc.members import DIAL_SECONDS_MAX, MemberChannels, MemberLimits
from etcdkit.proxy.grpc.memory_plan import ProxyPlan
from etcdkit.proxy.grpc.methods import build_methods
from etcdkit.proxy.grpc.metrics import ProxyMetrics
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.own_client import OwnClient
from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.proxy.grpc.security import SelfSigned, client_credentials, member_credentials
from etcdkit.proxy.grpc.watch import WatchProxy
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.grpc.server import GrpcServer, ServerLimits
from etcdkit.transport.http1.server import HttpServer
from etcdkit.transport.http2.warning import warn_if_on_h2
from etcdkit.transport.http_bridge import AsgiApp, BridgedGrpc, HttpBridge
from etcdkit.transport.listener import PORT_MAX, Listener
from etcdkit.transport.mux import Mux
from etcdkit.transport.tls import Credentials, HandshakeLimiter, TlsClient, TlsServer, TlsSettings


@dataclass(frozen=True, slots=True, kw_only=True)
class GrpcProxySettings:
    """The flags of `etcd grpc-proxy start`."""

    listen_address: str
    metrics_address: str
    has_pprof: bool
    endpoints: Sequence[str]
    srv: SrvSettings
    sync_seconds: float
    member_tls: TlsSettings
    member_limits: MemberLimits
    client_tls: TlsSettings
    self_signed: SelfSigned | None
    client_limits: ServerLimits
    namespace: str
    advertise_address: str
    resolver_prefix: str
    resolver_ttl_seconds: int


async def run_grpc_proxy(settings: GrpcProxySettings, log: logging.Logger) -> None:
    """Serve until cancelled. Raise StartError or OSError if it cannot start."""
    async with AsyncExitStack() as stack:
        await GrpcProxy(settings, log, stack).run()


class GrpcProxy:
    """All parts of one proxy; `stack` closes them."""

    def __init__(self, settings: GrpcProxySettings, log: logging.Logger, stack: AsyncExitStack) -> None:
        self._settings = settings
        self._log = log
        self._stack = stack
        self._loop = asyncio.get_running_loop()
        self._limiter = HandshakeLimiter(self._loop)
        self._tasks = TaskOwner(lambda error: log_warn(log, "a background task failed", error=repr(error)))

    async def run(self) -> None:
        settings, log = self._settings, self._log
        warn_if_on_h2(log)
        clients_tls = client_credentials(settings.client_tls, settings.self_signed, log)
        listener = _LateListener(*_split_address(settings.listen_address), self._loop)
        self._stack.callback(listener.close)
        log_info(log, "listening for gRPC proxy client requests", address=settings.listen_address)
        members_tls = member_credentials(settings.member_tls, log)
        endpoints = [each.url for each in await discover_endpoints(settings.srv, log)] or list(settings.endpoints)
        if not endpoints:
            raise StartError("etcdclient: no available endpoints")
        members_context = members_tls.grpc_context() if members_tls else None
        members = MemberChannels(
            endpoints, ssl_context=members_context, limits=settings.member_limits, tasks=self._tasks, log=log
        )
        self._stack.callback(members.close)
        client = OwnClient(endpoints, members_context)
        self._stack.push_async_callback(client.close)
        self._stack.push_async_callback(self._tasks.close)
        itself = self._open_client([settings.advertise_address], clients_tls) if settings.advertise_address else None
        grpc, metrics = self._build_grpc(members, client)
        tls = TlsClient(members_tls, loop=self._loop) if members_tls else None
        app = NoWebPages(ProxyHttp(members, client, itself, metrics, tls, log).app(self._pprof_routes()))
        await listener.start(self._make_mux(grpc, app, clients_tls))
        if settings.metrics_address:
            await self._serve_metrics(app, clients_tls)
        if settings.sync_seconds > 0:
            self._tasks.start(self._keep_synced(members, client))
        log_info(log, "started gRPC proxy", address=settings.listen_address)
        notify_ready(log)
        await asyncio.Event().wait()

    def _build_grpc(self, members: MemberChannels, client: OwnClient) -> tuple[GrpcServer, ProxyMetrics]:
        settings, tasks = self._settings, self._tasks
        namespace = Namespace(settings.namespace.encode())
        limit_bytes = find_memory_limit()
        plan = ProxyPlan(default_budget_bytes(limit_bytes), limit_bytes=limit_bytes)
        budget = Budget(plan, self._loop.call_soon)
        cache = RangeCache(self._loop.time, plan.cache_bytes)
        forwarding = Forwarding(members, tasks)
        watch = WatchProxy(members, namespace, cache, tasks)
        registry = None
        if settings.advertise_address:
            registry = Registry(settings.resolver_prefix, settings.advertise_address, members, namespace)
            if settings.resolver_prefix:
                tasks.start(registry.keep_registered(client, settings.resolver_ttl_seconds, self._log))
        methods = build_methods(
            forwarding,
            KvProxy(forwarding, namespace, cache),
            watch,
            KeepAliveProxy(members, tasks),
            LeaseProxy(forwarding, namespace, cache),
            registry,
        )
        server = GrpcServer(methods, loop=self._loop, limits=settings.client_limits, log=self._log, budget=budget)
        self._stack.callback(server.close_gracefully)
        return server, ProxyMetrics(cache, watch)

    def _open_client(self, endpoints: Sequence[str], credentials: Credentials | None) -> AsyncRpcClient:
        context = credentials.grpc_context() if credentials else None
        client = AsyncRpcClient(endpoints, dial_timeout=DIAL_SECONDS_MAX, ssl_context=context)
        self._stack.push_async_callback(client.close)
        return client

    def _make_mux(self, grpc: GrpcServer | None, app: AsgiApp, credentials: Credentials | None) -> Mux:
        http = HttpServer(app, loop=self._loop)
        self._stack.callback(http.abort)
        if credentials is None:
            return Mux(loop=self._loop, http2=grpc, http1=http, log=self._log)
        tls = TlsServer(credentials, self._limiter, loop=self._loop, log=self._log, checks_addresses=False)
        if grpc is None:
            return Mux(loop=self._loop, http2=None, http1=http, tls=tls, log=self._log)
        bridge = HttpBridge(app, loop=self._loop)
        self._stack.callback(bridge.close)
        return Mux(loop=self._loop, http2=BridgedGrpc(grpc, bridge), http1=http, tls=tls, log=self._log)

    async def _serve_metrics(self, app: AsgiApp, credentials: Credentials | None) -> None:
        """Serve the HTTP endpoints at --metrics-addr, too."""
        address = self._settings.metrics_address
        try:
            url = parse_url(address)
        except UrlError:
            raise StartError(f'cannot parse "{address}"') from None
        if url.is_secure and credentials is None:
            raise StartError(f"cannot listen on TLS for {url.address}: KeyFile and CertFile are not presented")
        listener = _LateListener(*_split_address(url.host), self._loop)
        self._stack.callback(listener.close)
        log_info(self._log, "gRPC proxy listening for metrics", address=address)
        await listener.start(self._make_mux(None, app, credentials if url.is_secure else None))

    def _pprof_routes(self) -> Sequence[BaseRoute]:
        if not self._settings.has_pprof:
            return ()
        from etcdkit.api.ops.pprof import PREFIX, pprof_routes

        log_info(self._log, "gRPC proxy enabled pprof", path=PREFIX)
        return pprof_routes()

    async def _keep_synced(self, members: MemberChannels, client: OwnClient) -> None:
        """Update the endpoints regularly with the client URLs in the cluster's member list."""
        while True:
            await asyncio.sleep(self._settings.sync_seconds)
            try:
                found = await client.list_members()
            except EtcdError as error:
                log_warn(self._log, "Auto sync endpoints failed.", error=error.reason or error.text)
                continue
            urls = [url for member in found.members if not member.isLearner for url in member.clientURLs]
            if urls:
                members.set_endpoints(urls)
                await client.set_endpoints(urls)


class _LateListener:
    """A port that is bound at once, and served when all parts are ready."""

    def __init__(self, host: str, port: int, loop: asyncio.AbstractEventLoop) -> None:
        self._mux: Mux | None = None
        self._listener = Listener(host, port, self._accept, loop=loop)
        self._listener.bind()

    async def start(self, mux: Mux) -> None:
        self._mux = mux
        await self._listener.start()

    def close(self) -> None:
        self._listener.close()
        if self._mux is not None:
            self._mux.close()

    def _accept(self) -> asyncio.Protocol:
        assert self._mux is not None
        return self._mux.connection()


def _split_address(address: str) -> tuple[str, int]:
    try:
        host, port = split_host_port(address)
    except ValueError:
        raise StartError(f"listen tcp: address {address}: missing port in address") from None
    if not (port.isascii() and port.isdigit() and int(port) <= PORT_MAX):
        raise StartError(f"listen tcp: address {port}: invalid port")
    return host, int(port)
