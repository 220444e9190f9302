"""The guard against web pages. A browser lets each page send requests to all that it can reach, also to localhost.

    Origin   names the page. It must be in --cors, or be this very server                                   403
    Host     shows DNS rebinding (CVE-2018-5702): a page's own name leads here, so that it needs no Origin  421

With TLS, the certificate has shown that the Host is ours. Without TLS, a Host is checked against --host-whitelist. If
that is empty, a port on loopback checks the Host of all clients. The names of other ports are not all known, so those
check only the Host of browsers. Probes and metrics are then left out: a sidecar forwards them under any name. So are
/version, with which many clients begin, and a POST, PUT or DELETE without an Origin: a browser sends one with those
methods, so no page has made the request.

Upstream lets all pages send requests, and only decides which of them may read the responses.
"""

import json
import logging
import re
from collections.abc import Iterable, Mapping
from typing import Final

from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

from etcdkit.api.ops.host_name import host_name, is_loopback, is_safe_host
from etcdkit.api.ops.responses import error_response
from etcdkit.base.log import log_warn

ANY: Final = "*"
ALLOWED_METHODS: Final = b"POST, GET, OPTIONS, PUT, DELETE"
ALLOWED_HEADERS: Final = b"accept, content-type, authorization"
REBINDING_TEXT: Final = (
    "This member is not known under the host name %s, so it does not answer (DNS rebinding, CVE-2018-5702).\n"
    "Use TLS, or set --host-whitelist to all names and addresses that clients and probes use; * allows any."
)
FOREIGN_ORIGIN_TEXT: Final = "Web pages of the origin %s may not send requests here. To allow them, add it to --cors."
NO_PAGES_TEXT: Final = "Web pages may not send requests to this port."
_MONITORING_PATH: Final = re.compile(r"(/proxy)?/(health|metrics)|/(livez|readyz)(/\w+)?")
_METHODS_WITH_ORIGIN: Final = ("POST", "PUT", "DELETE")
# A page can make up any number of names, of any length. DNS allows 253 characters.
LOGGED_NAMES_MAX: Final = 100
NAME_CHARACTERS_MAX: Final = 253
# --cors needs a port, but a browser leaves out the default one.
_DEFAULT_PORT: Final = re.compile(r"^(http://.*):80$|^(https://.*):443$")


class WebGuard:
    """The rules for the client ports of one member or v2 proxy."""

    def __init__(
        self,
        *,
        origins: Iterable[str] = (),
        whitelist: Iterable[str] = (),
        own_names: Iterable[str] = (),
        has_loopback_port: bool = False,
        log: logging.Logger | None = None,
    ) -> None:
        """`own_names` count beside addresses and `localhost`."""
        self._origins = frozenset(map(_normalize, origins))
        pages = [origin.removeprefix("http://") for origin in self._origins if origin.startswith("http://")]
        self._page_names = frozenset(map(host_name, pages))
        self._whitelist = frozenset(whitelist) - {""}
        self._own_names = frozenset(name.lower() for name in (*own_names, *self._whitelist)) - {ANY}
        self._has_loopback_port = has_loopback_port
        self._log = log
        self._logged_names: set[str] = set()

    def find_refusal(self, scope: Scope, headers: Mapping[str, str]) -> Response | None:
        """Return the response to a request or WebSocket that is not served."""
        host, origin = headers.get("host", ""), headers.get("origin", "")
        is_secure = scope.get("scheme") in ("https", "wss")
        if not is_secure:
            address, port = scope.get("server") or ("", None)  # a unix socket has no port
            is_local = port is not None and is_loopback(address) and not _is_harmless(scope, origin)
            if not self.allows_host(host, is_local=is_local) or (not origin and self._is_foreign_page(scope, host)):
                self._log_refusal(host_name(host)[:NAME_CHARACTERS_MAX])
                return error_response(REBINDING_TEXT % json.dumps(host_name(host)), 421)
        if origin and not (self._is_listed(origin) or self._is_own(origin.lower(), host.lower(), is_secure=is_secure)):
            return error_response(FOREIGN_ORIGIN_TEXT % json.dumps(origin), 403)
        return None

    def allows_host(self, host: str, *, is_local: bool) -> bool:
        """Return whether a request without TLS may have this Host. `is_local`: it has come over loopback."""
        if self._whitelist:
            return ANY in self._whitelist or host_name(host) in self._whitelist
        # Every browser sends a Host; HTTP/1.0 clients need not.
        return not (is_local and self._has_loopback_port and host) or is_safe_host(host, self._own_names)

    def _is_foreign_page(self, scope: Scope, host: str) -> bool:
        """Return whether a request without an Origin can be that of a foreign page, whose origin is then the Host."""
        if self._whitelist or not _may_be_rebound(scope, host, self._own_names):
            return False
        # A proxy in front of the member often leaves the page's port out of the Host.
        return ANY not in self._origins and host_name(host.lower()) not in self._page_names

    def _log_refusal(self, name: str) -> None:
        """Many clients do not show the body of a response, so the log has the advice, too."""
        if self._log is not None and name not in self._logged_names and len(self._logged_names) < LOGGED_NAMES_MAX:
            self._logged_names.add(name)
            advice = "if a client of yours uses this name, list it in --host-whitelist with all others"
            log_warn(self._log, "refused an HTTP request for an unknown host name", host=name, advice=advice)

    def _is_listed(self, origin: str) -> bool:
        return ANY in self._origins or _normalize(origin) in self._origins

    def _is_own(self, origin: str, host: str, *, is_secure: bool) -> bool:
        if is_secure:
            return origin == f"https://{host}"
        # https: a proxy in front has ended the TLS.
        return origin in (f"http://{host}", f"https://{host}") and is_safe_host(host, self._own_names)

    def cors_headers(self, origin: str) -> list[tuple[bytes, bytes]]:
        """Return the headers that allow a page from `origin` to read the answer."""
        if not self._origins or ANY in self._origins:
            allowed = ANY
        elif self._is_listed(origin):
            allowed = origin
        else:
            return []
        return [
            (b"access-control-allow-methods", ALLOWED_METHODS),
            (b"access-control-allow-origin", allowed.encode()),
            (b"access-control-allow-headers", ALLOWED_HEADERS),
        ]


def is_browser_without_tls(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether the headers are those of a browser that has opened an `http` URL. Their names are in lower case.

    A page can change Accept-Language, but cannot remove it. User-Agent alone is not enough, because Firefox lets a page
    replace it; it shows a browser that has no language. "Mozilla" would also match PowerShell.

    No page can set Sec-Fetch-Mode, and a browser sends it only to `https` URLs and to localhost. So it comes through a
    proxy that has ended the TLS, or from the `fetch` of Node.js, which sends Accept-Language, too.
    """
    is_browser = b"accept-language" in headers or b"Gecko" in headers.get(b"user-agent", b"")
    return is_browser and b"sec-fetch-mode" not in headers


def _may_be_rebound(scope: Scope, host: str, own_names: frozenset[str]) -> bool:
    """Return whether a browser asks for something worth protecting, under a name that an attacker may control."""
    if scope.get("scheme") in ("https", "wss") or is_safe_host(host, own_names):
        return False
    return is_browser_without_tls(dict(scope["headers"])) and not _is_harmless(scope, "")


def _is_harmless(scope: Scope, origin: str) -> bool:
    """Return whether no page can have sent the request, or its response has nothing to protect."""
    method, path = scope.get("method"), scope["path"]  # a WebSocket has no method
    if method in _METHODS_WITH_ORIGIN and not origin:
        return True
    return (method == "GET" and path == "/version") or _MONITORING_PATH.fullmatch(path) is not None


def read_guarded_headers(scope: Scope) -> dict[str, str]:
    """Return the first Host and Origin. `Headers.get` would raise and catch an exception for an absent one."""
    headers = reversed(scope["headers"])
    return {name.decode(): value.decode("latin-1") for name, value in headers if name in (b"host", b"origin")}


def _normalize(origin: str) -> str:
    return _DEFAULT_PORT.sub(r"\1\2", origin.lower())


class NoWebPages:
    """An ASGI application in front of a port for which no page is written: it refuses every Origin, and rebinding."""

    def __init__(self, inner: ASGIApp) -> None:
        self.inner = inner

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        headers = read_guarded_headers(scope)
        is_page = "origin" in headers or _may_be_rebound(scope, headers.get("host", ""), frozenset())
        app = error_response(NO_PAGES_TEXT, 403) if is_page else self.inner
        await app(scope, receive, send)
