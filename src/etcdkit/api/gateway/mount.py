"""Starlette routes of the gateway, for the client port's application."""

from collections.abc import Sequence
from typing import Final

from starlette.routing import BaseRoute, Match
from starlette.types import Receive, Scope, Send

from etcdkit.api.gateway.app import JsonGateway
from etcdkit.api.gateway.origin import HttpOrigin
from etcdkit.api.gateway.paths import find_rpc
from etcdkit.api.ops.middleware import BETA_PREFIX, COMMON_NAME, IGNORED_NAME_TEXT, PREFIX, is_gateway_path, redirect
from etcdkit.api.ops.responses import not_found
from etcdkit.api.traffic.visit import DENIED
from etcdkit.api.v3.local import LocalMethods

SOCKET_PREFIXES: Final = (PREFIX.encode(), BETA_PREFIX.encode())


def gateway_routes(
    methods: LocalMethods, *, message_bytes_max: int, txn_ops_max: int, is_v2: bool = False
) -> Sequence[BaseRoute]:
    """Return the routes for a Starlette application."""
    gateway = JsonGateway(methods, message_bytes_max=message_bytes_max, txn_ops_max=txn_ops_max, is_v2=is_v2)
    return [GatewayRoute(gateway)]


def note_ignored_name(methods: LocalMethods, scope: Scope) -> None:
    """The middleware has refused a client because of its common name: give the request its audit line."""
    rpc, client = find_rpc(scope["path"]), scope.get("client")
    if rpc is not None:
        origin = HttpOrigin((), f"{client[0]}:{client[1]}" if client else "", scope["state"][COMMON_NAME])
        methods.note_refusal(rpc.path, origin, DENIED, IGNORED_NAME_TEXT)


class GatewayRoute(BaseRoute):
    """All paths below the gateway's prefixes. Go's mux redirects a prefix without its last slash."""

    def __init__(self, gateway: JsonGateway) -> None:
        self._gateway = gateway

    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        path = scope["path"]
        is_ours = scope["type"] in ("http", "websocket") and (is_gateway_path(path) or path == PREFIX[:-1])
        return (Match.FULL if is_ours else Match.NONE), {}

    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        if is_gateway_path(scope["path"]):
            await self._gateway(scope, receive, send)
        elif scope["type"] == "http":
            await redirect(PREFIX, scope, send)
        else:
            await not_found()(scope, receive, send)
