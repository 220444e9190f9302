"""Single HTTP requests to a URL, over connections of `http1.client_connection`.

    answer = await fetch("http://10.0.0.2:2380/members", timeout_seconds=10)
    answer.status, answer.headers["x-etcd-cluster-id"], answer.body

The caller gets a response of limited size within the timeout, or an OSError: a refused or cut connection, TimeoutError,
HttpFailed for a response that is invalid or too large. Redirects are not followed, and the caller checks the status.

An HTTP proxy gets the whole URL of an `http` request. For `https` it gets a CONNECT, and TLS runs through this tunnel.
In `unix://name:port/path` the part before the path names the socket, as for Go's members; `unixs` is with TLS.

Only requests with `Connection: keep-alive` reuse connections, those in `idle`. Their callers must retry, because the
server may be closing such a connection.
"""

import asyncio
import base64
from collections.abc import Callable, Mapping
from functools import lru_cache, partial
from http import HTTPStatus
from typing import Any, Final, cast
from urllib.parse import SplitResult, unquote, urlsplit

from etcdkit.base.go.urls import SOCKET_SCHEMES, Url, join_host_port
from etcdkit.base.host import socket_options
from etcdkit.transport.host_names import connect_tcp
from etcdkit.transport.http1.client import IdleConnections, IncomingAnswer
from etcdkit.transport.http1.client_connection import ClientConnection
from etcdkit.transport.http1.message import HttpAnswer, HttpFailed
from etcdkit.transport.http1.request_head import format_head
from etcdkit.transport.tls import TlsClient

__all__ = ["HttpAnswer", "HttpFailed", "connect", "fetch", "server_of", "split_url"]

# Enough for a thousand members with long URLs; other responses (hashes, leases) have a few hundred bytes.
BODY_BYTES_MAX: Final = 1024 * 1024
_PORTS: Final = {"http": 80, "https": 443}
# As Go's members. A request may wait for minutes, and a firewall may drop its silent connection without a word.
KEEPALIVE_SECONDS: Final = 30


async def fetch(
    url: str,
    *,
    method: str = "GET",
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
    timeout_seconds: float | None,
    dial_seconds: float | None = None,
    body_bytes_max: int = BODY_BYTES_MAX,
    tls: TlsClient | None = None,
    proxy: str = "",
    idle: IdleConnections | None = None,
) -> HttpAnswer:
    """Send one request and return its response, whatever its status. Raise OSError if there is none.

    `https` needs `tls`. `proxy` is the URL of an HTTP proxy. Without `timeout_seconds` the response may come at any
    time: for requests that wait for an event. `dial_seconds` limits only the TCP handshake, and not that of a tunnel.
    """
    target = split_url(url)
    server, through = server_of(target), split_url(proxy) if proxy else None
    if server.is_secure and tls is None:
        raise HttpFailed(f"{method} {url}: TLS is not set up")
    head = _head(target, method, body, headers or {}, None if server.is_secure else through)
    if not headers or headers.get("Connection") != "keep-alive":
        idle = None
    async with asyncio.timeout(timeout_seconds):
        try:
            if idle and (kept := idle.take(server)):
                connection = kept
            elif through and server.is_secure and tls:
                connection = await tls.open(server.hostname, ClientConnection, partial(_tunnel, through, server, tls))
            else:
                connection = await connect(
                    server_of(through or target), ClientConnection, tls=tls, tcp_seconds=dial_seconds
                )
        except ValueError as error:  # a name that cannot be looked up, such as a..b
            raise HttpFailed(f"{method} {url}: {error}") from None
        try:
            reader = IncomingAnswer(connection)
            connection.ask(head, reader, body, body_bytes_max=body_bytes_max)
            return await reader.wait()
        finally:
            if idle and connection.is_usable:
                idle.keep(server, connection)
            else:
                connection.close()
                await connection.wait_closed()


async def connect[ProtocolT: asyncio.Protocol](
    url: Url,
    factory: Callable[[], ProtocolT],
    *,
    tls: TlsClient | None,
    dial_seconds: float | None = None,
    tcp_seconds: float | None = None,
) -> ProtocolT:
    """Return the protocol that `factory` made, connected to the server of a URL that has a port or names a socket.

    `dial_seconds` does not include the TLS handshake, which has 10 s of its own. `tcp_seconds` does not include the
    look-up either: it is for callers that do not retry, and so would never get the result of a slow one.
    Raise OSError; ValueError for a name that cannot be looked up, such as a..b.
    """

    async def dial(make: Callable[[], asyncio.Protocol]) -> Any:
        if url.is_socket:
            return (await asyncio.get_running_loop().create_unix_connection(make, url.address))[1]
        local_address = tls.local_address if tls else None
        transport, made = await connect_tcp(make, url.hostname, int(url.port), local_address, tcp_seconds=tcp_seconds)
        if (sock := transport.get_extra_info("socket")) is not None:  # None if it is closed already
            socket_options.set_keepalive(sock, KEEPALIVE_SECONDS)
        return made

    if not url.is_secure:
        async with asyncio.timeout(dial_seconds):
            return cast(ProtocolT, await dial(factory))
    if tls is None:
        raise ConnectionError(f"{url.scheme}://{url.address}: TLS is not set up")
    return await tls.open(url.hostname, factory, dial, dial_seconds)


async def _tunnel(proxy: SplitResult, server: Url, tls: TlsClient, make: Callable[[], asyncio.Protocol]) -> None:
    connection = await connect(server_of(proxy), ClientConnection, tls=tls)
    try:
        reader = IncomingAnswer(connection)
        connection.ask(format_head("CONNECT", server.host, {"Host": server.host, **_login(proxy)}.items()), reader)
        if (status := (await reader.wait()).status) != 200:
            raise HttpFailed(next((each.phrase for each in HTTPStatus if each == status), status))
        connection.hand_over(make())
    except HttpFailed as error:
        raise HttpFailed(f"CONNECT {server.host}: {error}") from None
    finally:
        connection.close()


def _login(proxy: SplitResult | None) -> dict[str, str]:
    """Return the header for the user in the proxy's URL, if there is one."""
    if proxy is None or proxy.username is None:
        return {}
    pair = f"{unquote(proxy.username)}:{unquote(proxy.password or '')}"
    return {"Proxy-Authorization": "Basic " + base64.b64encode(pair.encode()).decode()}


@lru_cache
def server_of(parts: SplitResult) -> Url:
    """Return what `connect` needs of a URL from `split_url`."""
    if parts.scheme in SOCKET_SCHEMES:
        return Url(parts.scheme, parts.netloc, "")
    return Url(parts.scheme, join_host_port(parts.hostname or "", parts.port or _PORTS[parts.scheme]), "")


@lru_cache
def split_url(url: str) -> SplitResult:
    """Return the parts of a URL. Raise HttpFailed if no request can be sent to it."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError as error:
        raise HttpFailed(f"{url}: {error}") from None
    if parts.scheme not in _PORTS and parts.scheme not in SOCKET_SCHEMES:
        raise HttpFailed(f'{url}: unsupported protocol scheme "{parts.scheme}"')
    if not parts.netloc if parts.scheme in SOCKET_SCHEMES else not parts.hostname or port == 0:
        raise HttpFailed(f"{url}: no host in request URL")
    return parts


def _head(
    target: SplitResult, method: str, body: bytes, headers: Mapping[str, str], proxy: SplitResult | None
) -> bytes:
    path = (target.path or "/") + (f"?{target.query}" if target.query else "")
    host = target.netloc.rpartition("@")[2]
    fields = {"Host": host, "Connection": "close", **_login(proxy), **headers}
    if body or method != "GET":
        fields["Content-Length"] = str(len(body))
    return format_head(method, f"http://{host}{path}" if proxy else path, fields.items())
