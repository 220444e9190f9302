"""The dashboard as an HTTP application, without a server: one request in, one reply out.

    GET  /dashboard/...          the page's files, for everybody: they contain no data
    POST /dashboard/api/<name>   the page's requests (operations.py), if the guard lets them through

`asgi` puts it into a member, `etcdctl dashboard` behind a server of its own. No cookies: the page sends the user's
token in a header, and has it only in the memory of its tab.
"""

import json
from collections.abc import AsyncGenerator, Mapping
from typing import Any, Final, NamedTuple

from etcdkit.api.dashboard.calls import ClusterCalls, LoginNeedsQuorum, asks_for_login
from etcdkit.api.dashboard.fields import Fields, parse_fields
from etcdkit.api.dashboard.files import read_file
from etcdkit.api.dashboard.guard import Guard
from etcdkit.api.dashboard.operations import CHANGES, READS, STREAMS
from etcdkit.api.dashboard.quorum import REGAIN_QUORUM
from etcdkit.api.gateway.status import http_status
from etcdkit.base.errors import PERMISSION_DENIED, EtcdError
from etcdkit.client.core.failure import Failure, classify

PREFIX: Final = "/dashboard/"
API_PREFIX: Final = "/dashboard/api/"
TOKEN_HEADER: Final = "x-etcd-token"
BODY_BYTES_MAX: Final = 4 * 1024 * 1024

READ_ONLY_TEXT: Final = (
    "The cluster has no authentication, so the dashboard only reads for other hosts. "
    "Turn authentication on, or start the member with --dashboard-changes-without-auth."
)
# Nothing from elsewhere, no scripts or styles within the HTML, no frames around it.
POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)
HEADERS: Final = frozendict({
    "content-security-policy": POLICY,
    "x-frame-options": "DENY",
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
})  # fmt: skip


class DashboardRequest(NamedTuple):
    """An HTTP request. The names of `headers` are in lower case."""

    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes
    is_secure: bool

    @property
    def token(self) -> str:
        return self.headers.get(TOKEN_HEADER, "")


class Reply(NamedTuple):
    """An HTTP response. A generator as its body must be closed, even if the client is gone."""

    status: int
    headers: Mapping[str, str]
    body: bytes | AsyncGenerator[bytes]


class Dashboard:
    """Answers the requests of the page."""

    def __init__(self, guard: Guard) -> None:
        self._guard = guard

    def refuse(self, request: DashboardRequest) -> Reply | None:
        """Return a refusal if the head of a request is reason enough; its body was not read yet."""
        is_api = request.path.startswith(API_PREFIX)
        refusal = self._guard.check_host(request.headers, is_secure=request.is_secure)
        if refusal is None and is_api:
            refusal = self._guard.check_page(request.headers, is_secure=request.is_secure)
        if refusal is not None:
            return _text(refusal.status, refusal.text)
        allowed = ("POST",) if is_api else ("GET", "HEAD")
        if request.method not in allowed:
            return _text(405, "Method Not Allowed", {"allow": ", ".join(allowed)})
        return None

    async def answer(
        self, request: DashboardRequest, calls: ClusterCalls, *, may_change: bool, session: Mapping[str, Any]
    ) -> Reply:
        """Answer a request that was not refused. `session` is what the page should know about its server."""
        if not request.path.startswith(API_PREFIX):
            return _file(request.path)
        name = request.path.removeprefix(API_PREFIX)
        try:
            fields = parse_fields(request.body)
            if name == "session":
                return _json(200, {**session, "may_change": may_change})
            if name in CHANGES and not may_change:
                raise EtcdError(READ_ONLY_TEXT, PERMISSION_DENIED)
            if name in STREAMS:
                return await _stream(name, calls, fields)
            operation = READS.get(name) or CHANGES.get(name)
            if operation is None:
                return _text(404, "404 page not found")
            return _json(200, await operation(calls, fields))
        except EtcdError as error:
            status = 429 if classify(error) is Failure.RATE_LIMITED else http_status(error.code)
            return _json(401 if asks_for_login(error) else status, _describe(error))


def _describe(error: EtcdError) -> dict[str, Any]:
    advice = {"next_step": REGAIN_QUORUM} if isinstance(error, LoginNeedsQuorum) else {}
    return {"error": error.text, "code": error.code, **advice}


async def _stream(name: str, calls: ClusterCalls, fields: Fields) -> Reply:
    """Begin a stream. An error before its first piece is an ordinary response."""
    pieces = STREAMS[name](calls, fields)
    try:
        first = await anext(pieces, b"")
    except BaseException:
        await pieces.aclose()
        raise
    return Reply(
        200, {**HEADERS, "content-type": "application/octet-stream", "cache-control": "no-store"}, _all(first, pieces)
    )


async def _all(first: bytes, pieces: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
    """Yield the pieces of a stream; a later error is its last line."""
    try:
        yield first
        async for piece in pieces:
            yield piece
    except EtcdError as error:
        yield json.dumps(_describe(error)).encode() + b"\n"
    finally:
        await pieces.aclose()


def _json(status: int, fields: Mapping[str, Any]) -> Reply:
    headers = {**HEADERS, "content-type": "application/json", "cache-control": "no-store"}
    return Reply(status, headers, json.dumps(fields, separators=(",", ":")).encode())


def _text(status: int, text: str, more: Mapping[str, str] | None = None) -> Reply:
    headers = {**HEADERS, "content-type": "text/plain; charset=utf-8", "cache-control": "no-store", **(more or {})}
    return Reply(status, headers, text.encode() + b"\n")


def _file(path: str) -> Reply:
    if not path.startswith(PREFIX):
        return _text(308, "", {"location": PREFIX})
    found = read_file(path.removeprefix(PREFIX))
    if found is None:
        return _text(404, "404 page not found")
    content, content_type = found
    return Reply(200, {**HEADERS, "content-type": content_type, "cache-control": "no-cache"}, content)
