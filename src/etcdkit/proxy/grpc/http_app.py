"""The HTTP/1.1 endpoints at the port of the gRPC proxy.

    /metrics          those of a member            /proxy/metrics    those of the proxy
    /health           the health of the members    /proxy/health     the health of the proxy

Upstream: server/proxy/grpcproxy/health.go, metrics.go.
"""

import asyncio
import json
import logging
from collections.abc import Sequence
from contextlib import aclosing
from random import choice
from typing import Final

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route

from etcdkit.api.ops.app import ANY_METHOD
from etcdkit.api.ops.responses import error_response, json_response, not_found, only_get
from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.base.log import log_warn
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.method import WATCH_PATH
from etcdkit.client.rpc.request import watch_request
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.members import MemberChannels
from etcdkit.proxy.grpc.metrics import ProxyMetrics
from etcdkit.proxy.grpc.own_client import DRAIN_SECONDS, OwnClient
from etcdkit.server.metrics.text_format import CONTENT_TYPE
from etcdkit.transport.http1.fetch import fetch
from etcdkit.transport.tls import TlsClient

# As upstream: the key that is read and watched, and how long that may take.
KEY: Final = b"a"
READ_SECONDS_MAX: Final = 1.0
WATCH_SECONDS_MAX: Final = 3.0
# A member has some 100 KB of metrics, which take half a second at most; a stalled member must not block the scraper.
METRICS_SECONDS_MAX: Final = 5.0
METRICS_BYTES_MAX: Final = 16 << 20

assert READ_SECONDS_MAX <= DRAIN_SECONDS


class ProxyHttp:
    """The endpoints. `itself` is a client of the proxy, or None if it advertises no address."""

    def __init__(
        self,
        members: MemberChannels,
        client: OwnClient,
        itself: AsyncRpcClient | None,
        metrics: ProxyMetrics,
        tls: TlsClient | None,
        log: logging.Logger,
    ) -> None:
        self._members = members
        self._client = client
        self._itself = itself
        self._metrics = metrics
        self._tls = tls
        self._log = log

    def app(self, more_routes: Sequence[BaseRoute] = ()) -> Starlette:
        routes = [
            Route("/metrics", self.metrics, methods=ANY_METHOD),
            Route("/health", self.health, methods=ANY_METHOD),
            Route("/proxy/metrics", self.proxy_metrics, methods=ANY_METHOD),
            Route("/proxy/health", self.proxy_health, methods=ANY_METHOD),
            *more_routes,
        ]

        async def nothing(_: Request, __: Exception) -> Response:
            return not_found()

        return Starlette(routes=routes, exception_handlers={404: nothing})

    async def metrics(self, _: Request) -> Response:
        endpoint = choice(self._members.endpoints)
        scheme = "" if "://" in endpoint else "http://" if self._tls is None else "https://"
        try:
            answer = await fetch(
                f"{scheme}{endpoint}/metrics",
                timeout_seconds=METRICS_SECONDS_MAX,
                body_bytes_max=METRICS_BYTES_MAX,
                tls=self._tls,
            )
        except OSError:
            return error_response("Internal server error", 500)
        return Response(answer.body, headers={"Content-Type": "text/plain; version=0.0.4"})

    async def proxy_metrics(self, _: Request) -> Response:
        return Response(self._metrics.text(), headers={"Content-Type": CONTENT_TYPE})

    async def health(self, request: Request) -> Response:
        return only_get(request) or self._health_response(await _find_fault(self._client.current))

    async def proxy_health(self, request: Request) -> Response:
        if (refusal := only_get(request)) is not None:
            return refusal
        if self._itself is None:
            return self._health_response("no connection to proxy")
        return self._health_response(await _find_fault(self._itself) or await _find_watch_fault(self._itself))

    def _health_response(self, fault: str) -> Response:
        if fault:
            log_warn(self._log, "serving /health false", reason=fault)
        body = {"health": "false" if fault else "true", "reason": fault}
        text = json.dumps(body, separators=(",", ":"))
        return json_response(text, 503 if fault else 200, "text/plain; charset=utf-8")


async def _find_fault(client: AsyncRpcClient) -> str:
    """Return why a key cannot be read, or an empty text."""
    try:
        await client.kv.get(KEY, timeout=READ_SECONDS_MAX)
    except EtcdError as error:
        return "" if error.text == PermissionDenied.text else f"GET ERROR:{error.text}"
    return ""


async def _find_watch_fault(client: AsyncRpcClient) -> str:
    try:
        request = rpc.WatchRequest(create_request=watch_request(KEY))
        async with asyncio.timeout(WATCH_SECONDS_MAX), aclosing(client.read_stream(WATCH_PATH, request)) as messages:
            await anext(messages, None)
    except TimeoutError, EtcdError:
        return "WATCH TIMEOUT"
    return ""
