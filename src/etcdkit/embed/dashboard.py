"""Puts the dashboard before the HTTP services of a member's client port, and builds it at its first request."""

import dataclasses
import logging
from http import HTTPStatus
from typing import Final

from starlette.types import ASGIApp, Receive, Scope, Send

from etcdkit.api.dashboard.member_calls import MemberCalls, PeerChannels
from etcdkit.api.ops.responses import error_response
from etcdkit.api.v3.local import LocalMethods
from etcdkit.base.install.installation import RESTART_ADVICE, is_replaced
from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.embed.ops import ServerOps
from etcdkit.embed.settings.config import Config
from etcdkit.embed.tls import MemberTls
from etcdkit.embed.web_guard import known_hosts
from etcdkit.pb import rpc_pb2
from etcdkit.pb.member_identity import MemberIdentity, are_metrics_of
from etcdkit.server.server import Server
from etcdkit.state.v2store.user_content import has_keys
from etcdkit.transport.http1.fetch import fetch
from etcdkit.transport.tls import Credentials, TlsClient

OFF: Final = "false"


def add_dashboard(
    app: ASGIApp,
    server: Server,
    config: Config,
    tls: MemberTls,
    ops: ServerOps,
    methods: LocalMethods,
    peers: PeerChannels,
) -> ASGIApp:
    """Return `app` with the dashboard before it, or `app` itself if the dashboard is off."""
    if config.enable_dashboard == OFF:
        return app
    of_members = TlsClient(_credentials_for_client_ports(tls, server.log), loop=tls.client_of_peers.loop)

    async def read_metrics(member: rpc_pb2.Member) -> str:
        if member.ID == server.member_id:
            return ops.metrics_text().decode()
        for url in member.clientURLs:
            try:
                answer = await fetch(f"{url.rstrip('/')}/metrics", timeout_seconds=peers.answer_seconds, tls=of_members)
            except OSError:
                continue
            text = answer.body.decode(errors="replace")
            if are_metrics_of(member.ID, text):
                return text
        return ""

    def connect(token: str, address: str, common_name: str | None) -> MemberCalls:
        return MemberCalls(
            methods,
            MemberIdentity(cluster_id=server.cluster_id, member_id=server.member_id),
            peers,
            read_metrics,
            has_v2_keys=has_keys(server.state.v2store),
            token=token,
            address=address,
            common_name=common_name,
        )

    def build() -> ASGIApp:
        from etcdkit.api.dashboard.asgi import DashboardMount  # it imports the whole client, and few members need it

        return DashboardMount(
            app,
            connect,
            hosts=known_hosts(config),
            reach=config.enable_dashboard,
            changes_without_auth=config.dashboard_changes_without_auth,
            is_auth_enabled=lambda: server.auth.is_enabled,
            session={"server": config.name, "version": config.behavior.version, "user": "", "has_login": True},
        )

    front = app

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        nonlocal front
        if front is app and scope.get("path", "").startswith("/dashboard"):
            if is_replaced():
                await error_response(RESTART_ADVICE, HTTPStatus.SERVICE_UNAVAILABLE)(scope, receive, send)
                return
            front = await run_on_thread(build)
        await front(scope, receive, send)

    return serve


def make_peer_channels(tls: MemberTls, log: logging.Logger) -> PeerChannels:
    """Return the connections to other members."""
    return PeerChannels(
        tls.peers.grpc_context, _credentials_for_client_ports(tls, log).grpc_context, tls.election_timeout_seconds
    )


def _credentials_for_client_ports(tls: MemberTls, log: logging.Logger) -> Credentials:
    """Return what other members' client ports are connected with. Without an authority, the peers' counts."""
    settings = tls.client_of_members().credentials.settings
    authority = settings.trusted_ca_file or tls.peers.settings.trusted_ca_file
    return Credentials(dataclasses.replace(settings, trusted_ca_file=authority), log)
