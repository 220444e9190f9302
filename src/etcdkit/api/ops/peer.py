"""The HTTP endpoints of the peer port: this member's version, the member list, and routes that are added to them.

    build_peer_app(versions, cluster_id, members, more_routes=[*lease_routes(...), *member_routes(...)])

Upstream: etcdserver/api/etcdhttp/peer.go.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import UTC, datetime

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route
from starlette.types import ASGIApp

from etcdkit.api.ops.app import ANY_METHOD, application
from etcdkit.api.ops.responses import json_response, members_response, only_get, version_body


def build_peer_app(
    versions: Callable[[], Mapping[str, str]],
    cluster_id: str,
    members: Callable[[], Awaitable[Sequence[dict[str, object]]]],
    more_routes: Sequence[BaseRoute] = (),
    members_headers: Mapping[str, str] = frozendict(),
) -> ASGIApp:
    """`members` returns each member as its JSON object; `more_routes` are the port's other endpoints."""

    async def version(request: Request) -> Response:
        return only_get(request) or json_response(version_body(versions()))

    async def list_members(request: Request) -> Response:
        response = only_get(request) or members_response(await members(), cluster_id)
        response.headers.update(members_headers)
        return response

    async def probing(request: Request) -> Response:
        now = datetime.now(UTC).isoformat().replace("+00:00", "Z")
        return JSONResponse({"OK": True, "Now": now})

    return application(
        [
            Route("/version", version, methods=ANY_METHOD),
            Route("/members", list_members, methods=ANY_METHOD),
            Route("/raft/probing", probing, methods=ANY_METHOD),
            *more_routes,
        ]
    )
