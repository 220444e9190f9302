"""The v2 proxy as an ASGI application: forwards requests to a member, and streams the response back.

Rules
  * If no member has received a request, the next one is tried. So it is for a GET without a response. A write without a
    response may have been executed: the client gets 502, and it is not sent again. (etcd sends it again: a POST may
    then create two keys, and a successful compare-and-swap be reported as failed.)
  * If the client disconnects, the request to the member is cancelled, too.
  * If the member's response is cut off, the client's connection is closed: the response must not look complete.

Upstream: server/proxy/httpproxy/reverse.go, proxy.go.
"""

import json
import logging
from time import monotonic
from typing import Final

from starlette.requests import Request as StarletteRequest
from starlette.responses import Response
from starlette.types import Message, Receive, Scope, Send

from etcdkit.api.ops.middleware import HttpMiddleware
from etcdkit.api.ops.responses import json_response, only_get
from etcdkit.api.ops.web_guard import WebGuard
from etcdkit.base.log import log_info
from etcdkit.base.loop.abandon import run_unless_left
from etcdkit.proxy.v2.director import Director, UpstreamEndpoint
from etcdkit.proxy.v2.metrics import FAILED_GETTING, FAILED_SENDING, ZERO_ENDPOINTS, RequestCounts
from etcdkit.proxy.v2.upstream import NotSent, ProxiedRequest, Upstream
from etcdkit.server.metrics.text_format import CONTENT_TYPE
from etcdkit.transport.http1.client import IncomingAnswer

METRICS_PATH: Final = "/metrics"
ENDPOINTS_PATH: Final = "/v2/config/local/proxy"
# Hop-by-hop header fields, which are not forwarded.
HOP_FIELDS: Final = frozenset(
    {
        b"connection",
        b"keep-alive",
        b"proxy-authenticate",
        b"proxy-authorization",
        b"te",
        b"trailers",
        b"transfer-encoding",
        b"upgrade",
    }
)
FORWARDED_FOR: Final = b"x-forwarded-for"
# The proxy has accepted the browser's request. A member would judge it again, by its own --cors and its own names.
BROWSER_FIELDS: Final = frozenset({b"origin", b"accept-language", b"user-agent"})
NOT_FORWARDED: Final = HOP_FIELDS | BROWSER_FIELDS | {FORWARDED_FOR, b"content-length"}
# Response fields that this proxy sets itself. Browsers refuse duplicate CORS headers.
OWN_FIELDS: Final = HOP_FIELDS | {
    b"date",
    b"access-control-allow-headers",
    b"access-control-allow-methods",
    b"access-control-allow-origin",
}
# Methods that change nothing, and so may be repeated at a second member.
SAFE_METHODS: Final = ("GET", "HEAD")


class V2Proxy:
    """Answers all requests of one proxy."""

    def __init__(
        self,
        director: Director,
        upstream: Upstream,
        *,
        is_readonly: bool,
        guard: WebGuard | None = None,
        log: logging.Logger,
    ) -> None:
        self._director = director
        self._upstream = upstream
        self._is_readonly = is_readonly
        self._log = log
        self._middleware = HttpMiddleware(self._respond, guard=guard)
        self.counts = RequestCounts()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._is_readonly and scope["method"] != "GET":
            await Response(status_code=501)(scope, receive, send)
        else:
            await self._middleware(scope, receive, send)

    async def _respond(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["path"] == METRICS_PATH:
            await Response(self.counts.text(), headers={"Content-Type": CONTENT_TYPE})(scope, receive, send)
        elif scope["path"] == ENDPOINTS_PATH:
            await self._endpoints_response(scope)(scope, receive, send)
        else:
            await self._forward(scope, receive, send)

    def _endpoints_response(self, scope: Scope) -> Response:
        refusal = only_get(StarletteRequest(scope))
        urls = [endpoint.url for endpoint in self._director.available]
        body = json.dumps({"endpoints": urls}, separators=(",", ":")) + "\n"
        return refusal or json_response(body, content_type="text/plain; charset=utf-8")

    async def _forward(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.counts.count_request(scope["method"])
        body = await _read_body(receive)
        if body is None:
            return
        passing = self._pass_on(_request_of(scope, body), scope, receive, send)
        if not await run_unless_left(passing, lambda: _wait_disconnect(receive)):
            host, port = scope["client"] or ("", 0)
            log_info(self._log, "client closed request prematurely", remote_addr=f"{host}:{port}")

    async def _pass_on(self, request: ProxiedRequest, scope: Scope, receive: Receive, send: Send) -> None:
        started = monotonic()
        endpoints = self._director.available
        if not endpoints:
            self.counts.count_dropped(request.method, ZERO_ENDPOINTS)
            await self._refuse("zero endpoints currently available", 503)(scope, receive, send)
            return
        answer = await self._find_answer(request, endpoints)
        if answer is None:
            self.counts.count_dropped(request.method, FAILED_GETTING)
            text = f"unable to get response from {len(endpoints)} endpoint(s)"
            await self._refuse(text, 502)(scope, receive, send)
            return
        self.counts.count_handled(request.method, answer.head.status, monotonic() - started)
        try:
            await _pass_back(answer, send)
        except OSError as error:
            # Returning before the end of the body closes the client's connection.
            log_info(self._log, "the answer of a member was cut off", error=str(error))
        finally:
            answer.close()

    async def _find_answer(self, request: ProxiedRequest, endpoints: list[UpstreamEndpoint]) -> IncomingAnswer | None:
        for endpoint in endpoints:
            try:
                return await self._upstream.send(endpoint.url, request)
            except OSError as error:
                self.counts.count_dropped(request.method, FAILED_SENDING)
                reason = str(error) or "i/o timeout"
                log_info(self._log, "failed to direct request", url=endpoint.url, error=reason)
                self._director.fail(endpoint)
                if not isinstance(error, NotSent) and request.method not in SAFE_METHODS:
                    return None
        return None

    def _refuse(self, text: str, status: int) -> Response:
        log_info(self._log, text)
        return json_response(json.dumps({"message": f"httpproxy: {text}"}, separators=(",", ":")), status)


async def _read_body(receive: Receive) -> bytes | None:
    """Return the whole body; None if the client disconnected before its end. The server limits its length."""
    pieces: list[bytes] = []
    while True:
        message = await receive()
        if message["type"] == "http.disconnect":
            return None
        pieces.append(message.get("body", b""))
        if not message.get("more_body", False):
            return b"".join(pieces)


async def _wait_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass


def _request_of(scope: Scope, body: bytes) -> ProxiedRequest:
    query = scope["query_string"]
    headers = [(name, value) for name, value in scope["headers"] if name not in NOT_FORWARDED]
    if scope["client"]:
        path = [value for name, value in scope["headers"] if name == FORWARDED_FOR]
        headers.append((FORWARDED_FOR, b", ".join([*path, scope["client"][0].encode()])))
    target = scope["raw_path"] + (b"?" + query if query else b"")
    return ProxiedRequest(method=scope["method"], target=target, headers=headers, body=body)


async def _pass_back(answer: IncomingAnswer, send: Send) -> None:
    headers = [header for header in answer.head.fields if header[0] not in OWN_FIELDS]
    start: Message = {"type": "http.response.start", "status": answer.head.status, "headers": headers}
    await send(start)
    if not answer.has_come:
        # An empty piece sends the head at once: the first event of a watch may come hours later.
        await send({"type": "http.response.body", "body": b"", "more_body": True})
    while piece := await answer.read():
        await send({"type": "http.response.body", "body": piece, "more_body": True})
    await send({"type": "http.response.body", "body": b""})
