"""The services of a member: what its ports serve, and the listener by which its server reaches them.

A start loads the whole server. The gRPC services, replication and maintenance are imported before the member serves,
even if they are never used, and the HTTP services on a thread right after that. Only code for an unusual flag or data
directory is imported where the start needs it. A later import would pause the event loop, and fails without a free file
descriptor, or after an upgrade has replaced the files. The price: imports take most of a start's CPU time.
"""

import asyncio
import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

from etcdkit.api.v2.leader_since import LeaderSince
from etcdkit.base.errors import Stopped
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.base.standby import STANDBY_NAME
from etcdkit.embed.drain import is_open_ended, wait_last_answers
from etcdkit.embed.grpc_methods import GuardedScheduler, build_grpc_api
from etcdkit.embed.initial_root import refuse_restored_users
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.feature_gates import stage_of
from etcdkit.embed.settings.initial_cluster import parse_initial_cluster
from etcdkit.embed.settings.protection import find_obstacle_to_peers, list_unprotected_peer_urls
from etcdkit.embed.tls import MemberTls
from etcdkit.embed.traffic import open_audit_log
from etcdkit.embed.v2_guard import warn_of_hidden_v2
from etcdkit.pb.rpc_table import RPC_BY_NAME
from etcdkit.server.metrics.histogram import Histogram
from etcdkit.server.metrics.readers import time_methods
from etcdkit.server.metrics.source import REQUEST_BUCKETS
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.server import Server
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.grpc.server import GRPC_OVERHEAD_BYTES, GrpcServer, ServerLimits
from etcdkit.transport.http1.late_server import LateHttp
from etcdkit.transport.http1.plain import BODY_BYTES_MAX
from etcdkit.transport.http_bridge import AsgiApp, BridgedGrpc, HttpBridge
from etcdkit.transport.mux import RESERVED_BY_PEERS, Mux, ProtocolServer
from etcdkit.transport.peer import PeerServer

if TYPE_CHECKING:
    from etcdkit.embed.tracing import MemberTracing
    from etcdkit.embed.web import Web

# The value of --metrics that enables handling times.
EXTENSIVE: Final = "extensive"


class Services:
    """All services of one member. `muxes` connect them to the ports, `listener` to the server."""

    def __init__(
        self,
        server: Server,
        config: Config,
        tls: MemberTls,
        loop: asyncio.AbstractEventLoop,
        tracing: MemberTracing | None = None,
    ) -> None:
        self._server = server
        self._config = config
        self._tls = tls
        self._loop = loop
        self._serves_without_auth = False
        self._bridges: list[HttpBridge] = []
        self._refusing: list[GrpcServer] = []
        api = self._api = build_grpc_api(server, config, GuardedScheduler(loop, server.raft_loop))
        self._close_until_protected()
        if tracing is not None:
            api.interceptors.put_first(tracing.interceptor.wrap)
            api.dispatcher.on_proposal = tracing.interceptor.note_proposal
        grpc = self._grpc = GrpcServer(
            api.methods, loop=loop, limits=_limits(config), budget=server.budget, log=server.log
        )
        self._leader_since = LeaderSince(server.raft)
        self._web: Web | None = None  # built when the first HTTP/1.1 request comes
        self._web_lock = asyncio.Lock()
        clients = self._late_http(lambda web: web.clients)
        peers = self._late_http(lambda web: web.peers)
        metrics = self._late_http(lambda web: web.metrics)
        self._late = [clients, peers, metrics]
        self._peers = PeerServer(server.peers.network, others=peers)
        self._mux = functools.partial(Mux, loop=loop, log=server.log)
        self._late_clients = clients
        self._muxes_of_clients = self._client_muxes(tls, clients)
        self.muxes = [
            *self._muxes_of_clients,
            *self._peer_muxes(tls),
            *(self._mux(http2=None, http1=metrics, tls=tls.metrics_server(u)) for u in config.listen_metrics_urls),
        ]
        behavior = config.behavior
        self.listener = ApiListener(
            deliver=api.dispatcher.deliver,
            is_wanted=api.dispatcher.is_wanted,
            is_cancelled=api.dispatcher.is_cancelled,
            recheck=api.dispatcher.recheck_by_id,
            find_accounts=api.dispatcher.find_accounts,
            cork=grpc.endpoint.cork,
            flush=grpc.endpoint.flush,
            write_events=_time_events(server, api.watch.flush) if behavior.has_request_metrics else api.watch.flush,
            tick=api.tick,
            on_leaderless=api.cut_leaderless,
            on_status_change=self._on_status_change,
            on_failure=self._refuse_all,
            end_calls=self._end_http_calls,
        )
        self._connect_metrics()
        if config.has_pprof:
            log_info(server.log, "pprof is enabled", path="/debug/pprof")
        open_audit_log(api.traffic, config)

    def _close_until_protected(self) -> None:
        """Peer ports serve gRPC, too, and they open first. Raise StartError."""
        is_closed = bool(self._config.initial_root_password_file) and not self._server.auth.is_enabled
        if is_closed:
            refuse_restored_users(self._server)
        self._api.interceptors.set_closed(is_closed=is_closed)

    def _connect_metrics(self) -> None:
        server, config = self._server, self._config
        # The metrics of gRPC have the same labels as etcd's.
        top_path = RPC_BY_NAME["Traffic/Top"].path
        server.metrics.grpc_methods = {path: method for path, method in self._api.methods.items() if path != top_path}
        server.metrics.find_certificate_expiries = self._tls.find_expiries
        server.metrics.has_initial_root_password = bool(config.initial_root_password_file)
        with suppress(StartError):  # a restart does not need the flag
            server.metrics.is_standby_listed = STANDBY_NAME in parse_initial_cluster(config.initial_cluster)
        if config.behavior.has_feature_metrics:
            server.metrics.feature_enabled = {
                (name, stage_of(name)): int(is_on) for name, is_on in config.gates.items()
            }
        if config.metrics == EXTENSIVE:
            time_methods(server.metrics)

    def _client_muxes(self, tls: MemberTls, http: ProtocolServer) -> list[Mux]:
        config, grpc = self._config, self._grpc
        has_http_ports = bool(config.listen_client_http_urls)
        muxes = []
        for url in config.listen_client_urls:
            secure = tls.client_server(url)
            # As in etcd, HTTP/2 requests that are not gRPC are refused without TLS.
            http2 = (
                grpc
                if secure is None or has_http_ports
                else BridgedGrpc(grpc, self._bridge(lambda web: web.clients_app, grpc.budget))
            )
            muxes.append(self._mux(http2=http2, http1=None if has_http_ports else http, tls=secure))
        for url in config.listen_client_http_urls:
            muxes.append(self._mux(http2=None, http1=http, tls=tls.client_http_server(url)))
        return muxes

    def _peer_muxes(self, tls: MemberTls) -> list[Mux]:
        closed_urls = list_unprotected_peer_urls(self._config)
        self._server.cluster.reconfiguration.obstacle_to_peers = find_obstacle_to_peers(self._config)
        return [self._peer_mux(tls, url, is_closed=url in closed_urls) for url in self._config.listen_peer_urls]

    def _peer_mux(self, tls: MemberTls, url: str, *, is_closed: bool) -> Mux:
        grpc, log = self._grpc, self._server.log
        http1: ProtocolServer = self._peers
        if is_closed:
            text = "the peer port is closed, and no member can be added"
            log_warn(log, text, peer_url=url, reason=find_obstacle_to_peers(self._config))
            grpc = self._refuse_grpc(is_closed=True)
            http1 = closed = self._late_http(lambda web: web.closed)
            self._late.append(closed)
        elif not tls.peer_access.serves_clients(url):
            log_warn(
                log,
                "the peer port is less protected than the client port, and does not serve the client API",
                peer_url=url,
                advice="admit only members: use --peer-client-cert-auth, with a peer CA or --peer-cert-allowed-cn",
            )
            grpc = self._refuse_grpc(is_closed=False)
        secure = tls.peer_server(url)
        http2: ProtocolServer = grpc
        if secure is not None:
            http2 = BridgedGrpc(grpc, self._bridge(lambda web: web.closed_app if is_closed else web.peers_app))
        return self._mux(http2=http2, http1=http1, tls=secure, reserved_descriptors=RESERVED_BY_PEERS)

    def _refuse_grpc(self, *, is_closed: bool) -> GrpcServer:
        from etcdkit.embed.peer_refusal import build_refusing_server  # a usual start does not need it

        self._refusing.append(build_refusing_server(self._api.methods, self._loop, is_closed=is_closed))
        return self._refusing[-1]

    # -- HTTP/1.1 and what is served by it

    async def _get_web(self) -> Web:
        async with self._web_lock:
            if self._web is None:
                web_type = await run_on_thread(_import_web)
                self._web = web_type(
                    self._server,
                    self._config,
                    self._tls,
                    self._loop,
                    self._api,
                    self._leader_since,
                    self._body_bytes_max,
                )
            return self._web

    def _late_http(self, choose: Callable[[Web], ProtocolServer]) -> LateHttp:
        async def get() -> ProtocolServer:
            return choose(await self._get_web())

        return LateHttp(get, self._server.tasks)

    def _bridge(self, choose: Callable[[Web], AsgiApp], budget: Budget | None = None) -> HttpBridge:
        """Return the way from HTTP/2 to an application."""

        async def app(scope: Any, receive: Any, send: Any) -> None:
            await choose(await self._get_web())(scope, receive, send)

        bridge = HttpBridge(app, loop=self._loop, body_bytes_max=self._body_bytes_max, budget=budget)
        self._bridges.append(bridge)
        return bridge

    @property
    def _body_bytes_max(self) -> int:
        """Return the size limit of JSON requests: base64 makes a message a third longer, and JSON adds to it."""
        return max(BODY_BYTES_MAX, 2 * (self._config.request_bytes_max + GRPC_OVERHEAD_BYTES))

    def _on_status_change(self) -> None:
        self._api.interceptors.refresh()
        self._leader_since.note()
        if self._serves_without_auth and self._server.auth.is_enabled:
            self._serves_without_auth = False
            warn_of_hidden_v2(self._server, self._config)

    def _refuse_all(self) -> None:
        """The member has failed: answer nothing more, because the state in memory may not be on disk."""
        self._api.shut()
        self._grpc.end_calls(Stopped.text)

    @contextmanager
    def starting(self) -> Iterator[None]:
        """Let /readyz and /health fail until the block has succeeded."""
        self._api.health.is_starting = True
        yield
        self._api.health.is_starting = False

    def admit_calls(self) -> None:
        """--initial-root-password-file has done its work."""
        self._api.interceptors.set_closed(is_closed=False)
        self._serves_without_auth = not self._server.auth.is_enabled

    # -- shutdown; implements `drain.Drainable`

    def report_not_ready(self) -> None:
        """Let /readyz, /health and the gRPC health service fail from now on."""
        self._api.health.stop_serving()

    def announce_shutdown(self) -> None:
        self._grpc.announce_shutdown()
        if self._web is not None:
            self._web.clients.announce_shutdown()
        if self._server.raft.leader_id:  # otherwise the deletions would only delay the stop
            self._api.dismiss_waiters()

    def has_clients(self) -> bool:
        return any(mux.connection_count() for mux in self._muxes_of_clients)

    def is_busy(self) -> bool:
        if self._api.local.unary_running:  # a Lock or Campaign call that does not wait in its queue
            return True
        if self._late_clients.waiting or self._grpc.is_busy(is_open_ended):
            return True
        return self._web is not None and self._web.clients.is_busy(is_open_ended)

    async def _end_http_calls(self) -> None:
        """Unlike gRPC calls, these are answered by tasks, which must run before the connections close."""
        server, web = self._server, self._web
        if web is None:
            return
        for session in self._grpc.endpoint.sessions():
            session.goaway()  # a client may retry a call that arrives from now on
        self._api.end_local_calls()
        if not server.raft_loop.has_failed:  # otherwise their queued events may not be on disk
            server.state.v2store.watchers.end_all()
            server.v2_keys.wake_watchers()
        await wait_last_answers(lambda: web.running_requests > 0)

    def close_gracefully(self) -> None:
        """End all calls with the error `server stopped`; connections close once that is sent."""
        self._api.end_local_calls()
        self._grpc.close_gracefully()
        if self._web is not None:
            self._web.close_gracefully()

    def abort(self) -> None:
        """Close what is still open."""
        for bridge in self._bridges:
            bridge.close()
        for late in self._late:
            late.abort()
        if self._web is not None:
            self._web.abort()
        self._peers.abort()
        for grpc in self._refusing:
            grpc.abort()
        if self._api.traffic.audit is not None:
            self._api.traffic.audit.close()


def _import_web() -> type[Web]:
    """Import what HTTP/1.1 needs: 190 modules."""
    from etcdkit.embed.web import Web

    return Web


def _time_events(server: Server, write_events: Callable[[], None]) -> Callable[[], None]:
    """Return `write_events`, measured in the turns that have events for watchers."""
    metrics, watches, stopwatch = server.metrics, server.watches, server.environment.stopwatch
    whole = metrics.watch_send_duration_seconds = Histogram(REQUEST_BUCKETS)
    per_event = metrics.watch_send_duration_per_event_seconds = Histogram(REQUEST_BUCKETS)
    metrics.watch_send_not_measured = Histogram(REQUEST_BUCKETS)
    counted = 0

    def write_and_measure() -> None:
        nonlocal counted
        began = stopwatch()
        write_events()
        events, counted = watches.events_sent - counted, watches.events_sent
        if events:
            seconds = stopwatch() - began
            whole.observe(seconds)
            per_event.observe(seconds / events)

    return write_and_measure


def _limits(config: Config) -> ServerLimits:
    keepalive_seconds, keepalive_timeout_seconds = config.keepalive
    return ServerLimits(
        message_bytes_max=config.request_bytes_max + GRPC_OVERHEAD_BYTES,
        streams_announced=config.streams_max,
        ping_interval_seconds_min=config.ping_seconds_min,
        keepalive_seconds=keepalive_seconds,
        keepalive_timeout_seconds=keepalive_timeout_seconds,
    )
