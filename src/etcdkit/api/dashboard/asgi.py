"""The dashboard on a member's client port, in front of the port's other HTTP services.

Who may use it
  * `reach` LOCAL, the default: programs and browsers of the same machine, at a loopback address.
  * ALL: everybody who reaches the port. While the cluster has no authentication, other machines only read, unless
    `changes_without_auth`.

It stands before the port's ordinary middleware: the CORS headers that etcd gives to every answer are not for this page.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any, Final

from starlette.types import ASGIApp, Receive, Scope, Send

from etcdkit.api.dashboard.app import BODY_BYTES_MAX, PREFIX, Dashboard, DashboardRequest, Reply
from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.guard import ANY_PAGE_OF_OURS, Guard
from etcdkit.api.ops.host_name import is_loopback, is_safe_host

LOCAL: Final = "loopback"
ALL: Final = "true"
# Headers of proxies: what comes through one is not from this machine, although the proxy may be.
_PROXY_HEADERS: Final = ("x-forwarded-for", "forwarded", "via")


class DashboardMount:
    """An ASGI application that serves /dashboard/, and passes everything else on."""

    def __init__(
        self,
        inner: ASGIApp,
        connect: Callable[[str, str, str | None], ClusterCalls],
        *,
        hosts: frozenset[str],
        reach: str,
        changes_without_auth: bool,
        is_auth_enabled: Callable[[], bool],
        session: Mapping[str, Any],
    ) -> None:
        """`connect` returns the calls for a token, address and common name; `hosts` are more names of this member."""
        self._inner = inner
        self._connect = connect
        self._reach = reach
        self._changes_without_auth = changes_without_auth
        self._is_auth_enabled = is_auth_enabled
        self._session = session
        self._dashboard = Dashboard(Guard(ANY_PAGE_OF_OURS, lambda host: is_safe_host(host, hosts)))

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        path = scope.get("path", "")
        is_ours = scope["type"] == "http" and (path.startswith(PREFIX) or path == PREFIX[:-1])
        if not is_ours:
            await self._inner(scope, receive, send)
            return
        headers = {name.decode("latin-1").lower(): value.decode("latin-1") for name, value in scope["headers"]}
        host, port = scope.get("client") or ("", 0)
        address = f"{host}:{port}" if host else ""  # as the other APIs give it to logs, `top` and limits
        is_local = is_loopback(host) and not any(name in headers for name in _PROXY_HEADERS)
        if not is_local and self._reach == LOCAL:
            await self._inner(scope, receive, send)  # as if there were no dashboard
            return
        request = DashboardRequest(scope["method"], path, headers, b"", scope.get("scheme") == "https")
        calls = self._connect(request.token, address, scope.get("state", {}).get("common_name"))
        await _send(await self._answer(request, receive, calls, is_local=is_local), receive, send, request.method)

    async def _answer(
        self, request: DashboardRequest, receive: Receive, calls: ClusterCalls, *, is_local: bool
    ) -> Reply:
        refusal = self._dashboard.refuse(request)
        if refusal is not None:
            return refusal
        body = await _read(receive)
        if body is None:
            return Reply(413, {}, b"")
        is_auth_enabled = self._is_auth_enabled()
        return await self._dashboard.answer(
            request._replace(body=body),
            calls,
            may_change=is_local or is_auth_enabled or self._changes_without_auth,
            session={**self._session, "has_auth": is_auth_enabled},
        )


async def _read(receive: Receive) -> bytes | None:
    """Return the request's body; None if it is too long or incomplete."""
    body = bytearray()
    while True:
        message = await receive()
        if message["type"] != "http.request":
            return None
        body += message.get("body", b"")
        if len(body) > BODY_BYTES_MAX:
            return None
        if not message.get("more_body", False):
            return bytes(body)


async def _send(reply: Reply, receive: Receive, send: Send, method: str) -> None:
    headers = [(name.encode(), value.encode()) for name, value in reply.headers.items()]
    if isinstance(reply.body, bytes):
        headers.append((b"content-length", str(len(reply.body)).encode()))
        await send({"type": "http.response.start", "status": reply.status, "headers": headers})
        await send({"type": "http.response.body", "body": b"" if method == "HEAD" else reply.body})
        return
    await send({"type": "http.response.start", "status": reply.status, "headers": headers})
    sending = asyncio.ensure_future(_send_pieces(reply, send))
    leaving = asyncio.ensure_future(_wait_gone(receive))
    try:
        await asyncio.wait({sending, leaving}, return_when=asyncio.FIRST_COMPLETED)
    finally:
        leaving.cancel()
        sending.cancel()
        await asyncio.gather(sending, leaving, return_exceptions=True)
        await reply.body.aclose()


async def _send_pieces(reply: Reply, send: Send) -> None:
    assert not isinstance(reply.body, bytes)
    async for piece in reply.body:
        await send({"type": "http.response.body", "body": piece, "more_body": True})
    await send({"type": "http.response.body", "body": b""})


async def _wait_gone(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
