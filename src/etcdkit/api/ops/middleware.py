"""The middleware in front of every HTTP/1.1 endpoint of the client port: `web_guard`, CORS, paths as in Go's mux.

Every answer has the three CORS headers, and OPTIONS is answered here with 200, as in etcd.

The gateway ignores the common name of a client's certificate (CVE-2018-16886): if common names are users, a client
that has one gets 400 there, instead of being treated as a client without a user.
"""

import posixpath
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final
from urllib.parse import quote

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from etcdkit.api.ops.responses import error_response
from etcdkit.api.ops.web_guard import WebGuard, read_guarded_headers

# The paths of the JSON gateway. The prefix before 3.4 is rewritten to the new one, as in etcd.
PREFIX: Final = "/v3/"
BETA_PREFIX: Final = "/v3beta/"

IGNORED_NAME_TEXT: Final = (
    "CommonName of client sending a request against gateway will be ignored and not used as expected"
)
# The transport puts the common name of the client's certificate under this key of the scope's state.
COMMON_NAME: Final = "common_name"


def is_gateway_path(path: str) -> bool:
    return path.startswith((PREFIX, BETA_PREFIX))


def _no_names_count() -> bool:
    return False


class HttpMiddleware:
    """An ASGI application that wraps another one."""

    def __init__(
        self,
        inner: ASGIApp,
        *,
        guard: WebGuard | None = None,
        names_count: Callable[[], bool] = _no_names_count,
        on_ignored_name: Callable[[Scope], None] = lambda scope: None,
    ) -> None:
        """`names_count` returns whether common names in client certificates are users at present."""
        self._inner = inner
        self.guard = guard or WebGuard()
        self._names_count = names_count
        self._on_ignored_name = on_ignored_name

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        headers = read_guarded_headers(scope)
        if refusal := self.guard.find_refusal(scope, headers):
            await refusal(scope, receive, send)
            return
        if self._is_name_ignored(scope):
            self._on_ignored_name(scope)
            await error_response(IGNORED_NAME_TEXT, 400)(scope, receive, send)
            return
        if scope["type"] != "http":
            await self._inner(scope, receive, send)
            return
        respond = partial(_send_with_headers, send, self.guard.cors_headers(headers.get("origin", "")))
        if scope["method"] == "OPTIONS":
            await respond({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"0")]})
            await respond({"type": "http.response.body", "body": b""})
            return
        cleaned = clean_path(scope["path"])
        if cleaned != scope["path"]:
            await redirect(cleaned, scope, respond)
            return
        await self._inner(scope, receive, respond)

    def _is_name_ignored(self, scope: Scope) -> bool:
        """Return whether this is a gateway request whose client has a common name that counts, but is ignored there."""
        if not scope.get("state", {}).get(COMMON_NAME) or not is_gateway_path(scope["path"]):
            return False
        return self._names_count()


def _send_with_headers(send: Send, extra: list[tuple[bytes, bytes]], message: Message) -> Awaitable[None]:
    if message["type"] == "http.response.start":
        message["headers"] = [*extra, *message.get("headers", ())]
    return send(message)


def clean_path(path: str) -> str:
    """Return the path in the form to which Go's ServeMux redirects: single slashes, no dots."""
    if not path.startswith("/"):
        path = "/" + path
    cleaned = posixpath.normpath(path).replace("//", "/", 1)
    return cleaned + "/" if path.endswith("/") and cleaned != "/" else cleaned


async def redirect(path: str, scope: Scope, respond: Send) -> None:
    """Redirect the client to another path, with the texts of Go's ServeMux."""
    query = scope["query_string"].decode("latin-1")
    target = quote(path, safe="/$&+,:;=@") + (f"?{query}" if query else "")
    shown = target.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;").replace('"', "&#34;")
    # Only GET gets an HTML page; other methods get just the address.
    is_shown = scope["method"] in ("GET", "HEAD")
    body = b"" if scope["method"] != "GET" else f'<a href="{shown}">Moved Permanently</a>.\n\n'.encode()
    headers = [
        (b"location", target.encode()),
        (b"content-length", str(len(body)).encode()),
    ]
    if is_shown:
        headers.append((b"content-type", b"text/html; charset=utf-8"))
    await respond({"type": "http.response.start", "status": 301, "headers": headers})
    await respond({"type": "http.response.body", "body": body})
