"""The HTTP/1.1 application of the client port: operations endpoints, and routes that are added to them.

    app = build_ops_app(source, log, guard=build_web_guard(config))

`ops_routes` returns only the endpoints, for an application with other routes (the v2 API, the JSON gateway).
`build_metrics_app` is the application of `--listen-metrics-urls`: metrics and health, nothing else.
"""

from __future__ import annotations

import gzip
import logging
from collections.abc import Callable, Sequence

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route
from starlette.types import ASGIApp, Scope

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


def build_ops_app(
    source: OpsSource,
    log: logging.Logger,
    *,
    guard: WebGuard | None = None,
    names_count: Callable[[], bool] = lambda: False,
    on_ignored_name: Callable[[Scope], None] = lambda scope: None,
    more_routes: Sequence[BaseRoute] = (),
) -> HttpMiddleware:
    routes = [*ops_routes(source, log), *more_routes]
    return HttpMiddleware(application(routes), guard=guard, names_count=names_count, on_ignored_name=on_ignored_name)


def build_metrics_app(source: HealthSource, log: logging.Logger) -> ASGIApp:
    return application(health_routes(source, log))


def ops_routes(source: OpsSource, log: logging.Logger) -> list[BaseRoute]:
    endpoints = _PlainEndpoints(source)
    return [
        Route("/version", endpoints.version, methods=ANY_METHOD),
        Route("/debug/vars", endpoints.debug_vars, methods=ANY_METHOD),
        *health_routes(source, log),
    ]


def health_routes(source: HealthSource, log: logging.Logger) -> list[BaseRoute]:
    routes: list[BaseRoute] = [
        Route("/metrics", _MetricsEndpoint(source).handle, methods=ANY_METHOD),
        Route("/health", HealthEndpoint(source, log).handle, methods=ANY_METHOD),
    ]
    for kind, checks in (("livez", LIVEZ_CHECKS), ("readyz", READYZ_CHECKS)):
        whole = ProbeEndpoint(source, log, kind=kind, checks=checks)
        routes.append(Route(f"/{kind}", whole.handle, methods=ANY_METHOD))
        for check in checks:
            single = ProbeEndpoint(source, log, kind=kind, checks=(check,))
            routes.append(Route(f"/{kind}/{check}", single.handle, methods=ANY_METHOD))
    return routes


def application(routes: Sequence[BaseRoute]) -> Starlette:
    app = Starlette(routes=routes, exception_handlers={404: _not_found})
    app.router.redirect_slashes = False
    return app


async def _not_found(request: Request, error: Exception) -> Response:
    return not_found()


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
