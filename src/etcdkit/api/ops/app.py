"""The HTTP/1.1 application of the client port: operations endpoints, and routes that are added to them.

    app = build_ops_app(source, log, guard=build_web_guard(config, log))

`build_metrics_app` is the application of `--listen-metrics-urls`: metrics and health, nothing else.
"""

import gzip
import logging
from collections.abc import Awaitable, Callable, Sequence

from starlette.middleware.errors import ServerErrorMiddleware
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Match, Router
from starlette.types import ASGIApp, Receive, Scope, Send

from etcdkit.api.ops.debug_vars import debug_vars_body
from etcdkit.api.ops.health import HealthEndpoint
from etcdkit.api.ops.middleware import HttpMiddleware
from etcdkit.api.ops.probes import LIVEZ_CHECKS, READYZ_CHECKS, ProbeEndpoint
from etcdkit.api.ops.responses import json_response, not_found, only_get, version_body
from etcdkit.api.ops.source import HealthSource, OpsSource
from etcdkit.api.ops.web_guard import WebGuard
from etcdkit.server.metrics.text_format import CONTENT_TYPE

# Every method reaches the endpoint, because the endpoint refuses with Go's text.
ANY_METHOD = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "CONNECT"]

type Endpoint = Callable[[Request], Awaitable[Response]]


def build_ops_app(
    source: OpsSource,
    log: logging.Logger,
    *,
    guard: WebGuard | None = None,
    names_count: Callable[[], bool] = lambda: False,
    on_ignored_name: Callable[[Scope], None] = lambda scope: None,
    more_routes: Sequence[BaseRoute] = (),
) -> HttpMiddleware:
    plain = _PlainEndpoints(source)
    endpoints = {"/version": plain.version, "/debug/vars": plain.debug_vars, **_health_endpoints(source, log)}
    routes = [_FixedPaths(endpoints), *more_routes]
    return HttpMiddleware(application(routes), guard=guard, names_count=names_count, on_ignored_name=on_ignored_name)


def build_metrics_app(source: HealthSource, log: logging.Logger) -> ASGIApp:
    return application([_FixedPaths(_health_endpoints(source, log))])


def _health_endpoints(source: HealthSource, log: logging.Logger) -> dict[str, Endpoint]:
    endpoints: dict[str, Endpoint] = {
        "/metrics": _MetricsEndpoint(source).handle,
        "/health": HealthEndpoint(source, log).handle,
    }
    for kind, checks in (("livez", LIVEZ_CHECKS), ("readyz", READYZ_CHECKS)):
        endpoints[f"/{kind}"] = ProbeEndpoint(source, log, kind=kind, checks=checks).handle
        for check in checks:
            endpoints[f"/{kind}/{check}"] = ProbeEndpoint(source, log, kind=kind, checks=(check,)).handle
    return endpoints


def application(routes: Sequence[BaseRoute]) -> ASGIApp:
    """Return a router without Starlette's exception handlers: endpoints return their errors as responses."""
    return ServerErrorMiddleware(Router(routes, redirect_slashes=False, default=_not_found))


async def _not_found(scope: Scope, receive: Receive, send: Send) -> None:
    await not_found()(scope, receive, send)


class _FixedPaths(BaseRoute):
    """Endpoints by their paths. With a `Route` for each, a request for a later route would try all their patterns."""

    def __init__(self, endpoints: dict[str, Endpoint]) -> None:
        self._endpoints = endpoints

    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        is_ours = scope["type"] == "http" and scope["path"] in self._endpoints
        return (Match.FULL if is_ours else Match.NONE), {}

    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        response = await self._endpoints[scope["path"]](Request(scope, receive))
        await response(scope, receive, send)


class _PlainEndpoints:
    def __init__(self, source: OpsSource) -> None:
        self._source = source

    async def version(self, request: Request) -> Response:
        return only_get(request) or json_response(version_body(self._source.versions()))

    async def debug_vars(self, request: Request) -> Response:
        refusal = only_get(request)
        if refusal is not None:
            return refusal
        return json_response(debug_vars_body(self._source), content_type="application/json; charset=utf-8")


class _MetricsEndpoint:
    def __init__(self, source: HealthSource) -> None:
        self._source = source

    async def handle(self, request: Request) -> Response:
        """Answer every method, as etcd does."""
        body = self._source.metrics_text()
        headers = {"Content-Type": CONTENT_TYPE}
        if "gzip" in request.headers.get("accept-encoding", ""):
            body = gzip.compress(body, compresslevel=1)
            headers["Content-Encoding"] = "gzip"
        return Response(body, headers=headers)
