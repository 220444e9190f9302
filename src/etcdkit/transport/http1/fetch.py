"""Single HTTP requests to a URL: opens a connection of `http1.client` for each.

    answer = await fetch("http://10.0.0.2:2380/members", timeout_seconds=10)
    answer.status, answer.headers["x-etcd-cluster-id"], answer.body

The caller gets a response of limited size within the timeout, or an OSError: a refused or cut connection, TimeoutError,
HttpFailed for a response that is invalid or too large. Redirects are not followed, and the caller checks the status.

In `unix://name:port/path` the part before the path names the socket, as for Go's members; `unixs` is with TLS.

These requests take some milliseconds in hours, so connections are not reused.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, TypeVar
from urllib.parse import SplitResult, urlsplit

from etcdkit.transport.host_names import connect_tcp
from etcdkit.transport.http1.client import ClientConnection, WholeAnswer
from etcdkit.transport.http1.message import HttpAnswer, HttpFailed
from etcdkit.transport.http1.request_head import format_head
from etcdkit.transport.tls import TlsClient

__all__ = ["HttpAnswer", "HttpFailed", "connect", "fetch", "open_streams", "split_url"]

# Enough for a thousand members with long URLs; other responses (hashes, leases) have a few hundred bytes.
BODY_BYTES_MAX: Final = 1024 * 1024
PORTS: Final = {"http": 80, "https": 443}
SECURE_SCHEMES: Final = ("https", "unixs")
SOCKET_SCHEMES: Final = ("unix", "unixs")

ProtocolT = TypeVar("ProtocolT", bound=asyncio.Protocol)
Dial = Callable[[SplitResult, SplitResult], Awaitable[ClientConnection]]


async def fetch(
    url: str,
    *,
    method: str = "GET",
    body: bytes = b"",
    headers: Mapping[str, str] | None = None,
    timeout_seconds: float | None,
    body_bytes_max: int = BODY_BYTES_MAX,
    tls: TlsClient | None = None,
    proxy: str = "",
    dial: Dial | None = None,
) -> HttpAnswer:
    """Send one request and return its response, whatever its status. Raise OSError if there is none.

    `https` needs `tls`. `proxy` is the URL of an HTTP proxy. `dial` opens the connection instead of this module, as
    `https` through a proxy needs; it gets the server (the proxy, if there is one) and the target. Without
    `timeout_seconds` the response may come at any time: for requests that wait for an event.
    """
    target = split_url(url)
    server = split_url(proxy) if proxy else target
    if dial is None and target.scheme in SECURE_SCHEMES and (tls is None or proxy):
        raise HttpFailed(f"{method} {url}: TLS is not set up")
    head = _head(target, method, body, headers or {}, is_proxied=bool(proxy) and target.scheme == "http")
    async with asyncio.timeout(timeout_seconds):
        try:
            connection = await (dial(server, target) if dial else _connect_url(server, ClientConnection, tls))
        except ValueError as error:  # a name that cannot be looked up, such as a..b
            raise HttpFailed(f"{method} {url}: {error}") from None
        try:
            reader = WholeAnswer()
            connection.ask(head, reader, body, body_bytes_max=body_bytes_max)
            return await reader.wait()
        finally:
            connection.close()
            await connection.wait_closed()


async def _connect_url(
    server: SplitResult, factory: Callable[[], ProtocolT], tls: TlsClient | None, dial_seconds: float | None = None
) -> ProtocolT:
    host = server.netloc if server.scheme in SOCKET_SCHEMES else server.hostname or ""
    return await connect(
        server.scheme, host, server.port or PORTS.get(server.scheme, 0), factory, tls=tls, dial_seconds=dial_seconds
    )


async def open_streams(
    server: SplitResult, *, tls: TlsClient | None, dial_seconds: float | None = None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connect to the server of a URL, with `tls` if its scheme needs it. Raise OSError or ValueError."""
    loop = asyncio.get_running_loop()
    reader = asyncio.StreamReader(loop=loop)
    protocol = await _connect_url(server, lambda: _KnowsTransport(reader, loop=loop), tls, dial_seconds)
    return reader, asyncio.StreamWriter(protocol.transport, protocol, reader, loop)


async def connect(
    scheme: str,
    host: str,
    port: int,
    factory: Callable[[], ProtocolT],
    *,
    tls: TlsClient | None,
    dial_seconds: float | None = None,
) -> ProtocolT:
    """Return the protocol that `factory` made, connected. `host` of a unix socket is its path.

    `dial_seconds` does not include the TLS handshake, which has 10 s of its own.
    Raise OSError; ValueError for a name that cannot be looked up, such as a..b.
    """
    if scheme in SECURE_SCHEMES:
        if tls is None:
            raise ConnectionError(f"{scheme}://{host}: TLS is not set up")
        if scheme == "unixs":
            return await tls.connect_unix(host, factory, dial_seconds=dial_seconds)
        return await tls.connect(host, port, factory, dial_seconds=dial_seconds)
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(dial_seconds):
        if scheme == "unix":
            _, protocol = await loop.create_unix_connection(factory, host)
        else:
            local_address = None if tls is None else tls.local_address
            _, protocol = await connect_tcp(factory, host, port, local_address)
    return protocol


class _KnowsTransport(asyncio.StreamReaderProtocol):
    transport: asyncio.Transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport  # type: ignore[assignment]
        super().connection_made(transport)


def split_url(url: str) -> SplitResult:
    """Return the parts of a URL. Raise HttpFailed if no request can be sent to it."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError as error:
        raise HttpFailed(f"{url}: {error}") from None
    if parts.scheme not in PORTS and parts.scheme not in SOCKET_SCHEMES:
        raise HttpFailed(f'{url}: unsupported protocol scheme "{parts.scheme}"')
    if not parts.netloc if parts.scheme in SOCKET_SCHEMES else not parts.hostname or port == 0:
        raise HttpFailed(f"{url}: no host in request URL")
    return parts


def _head(target: SplitResult, method: str, body: bytes, headers: Mapping[str, str], *, is_proxied: bool) -> bytes:
    path = (target.path or "/") + (f"?{target.query}" if target.query else "")
    host = target.netloc.rpartition("@")[2]
    fields = {"Host": host, "Connection": "close", **headers}
    if body or method != "GET":
        fields["Content-Length"] = str(len(body))
    return format_head(method, f"http://{host}{path}" if is_proxied else path, fields.items())
