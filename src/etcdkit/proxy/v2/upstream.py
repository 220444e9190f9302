"""Sends the requests of the v2 proxy to members, and reads their responses in pieces.

    answer = await upstream.send("http://10.0.0.1:2379", request)    # returns when the head has arrived
    while piece := await answer.read(): ...
    answer.close()                                                   # once: the connection may be used again

`NotSent` means that no member has seen the request; after any other OSError it may have been carried out.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from etcdkit.transport.http1.client import IdleConnections, IncomingAnswer
from etcdkit.transport.http1.client_connection import ClientConnection
from etcdkit.transport.http1.fetch import connect, server_of, split_url
from etcdkit.transport.http1.request_head import format_head
from etcdkit.transport.tls import TlsClient

# etcd's DefaultMaxIdleConnsPerHost: 128 concurrent requests reuse connections, further ones open their own.
IDLE_CONNECTIONS_MAX: Final = 128
# As in Go's default transport.
IDLE_SECONDS: Final = 90.0


class NotSent(OSError):
    """There is no connection to the member."""


@dataclass(frozen=True, slots=True, kw_only=True)
class UpstreamTimeouts:
    """Seconds; None is no limit. `write` and `read` apply to each piece."""

    dial: float | None
    write: float | None
    read: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class ProxiedRequest:
    """`target` is the path with its query, as the client sent it."""

    method: str
    target: bytes
    headers: Sequence[tuple[bytes, bytes]]
    body: bytes

    @property
    def head(self) -> bytes:
        fields = [(_text(name), _text(value)) for name, value in self.headers]
        if self.body or self.method in ("POST", "PUT", "PATCH"):
            fields.append(("content-length", str(len(self.body))))
        return format_head(self.method, _text(self.target), fields)


class Upstream:
    """Connection pools for all members."""

    def __init__(self, tls: TlsClient, timeouts: UpstreamTimeouts) -> None:
        self._tls = tls
        self._timeouts = timeouts
        self._idle = IdleConnections(IDLE_CONNECTIONS_MAX, IDLE_SECONDS)

    async def send(self, url: str, request: ProxiedRequest) -> IncomingAnswer:
        """Return the response of the member at `url` when its head has arrived. Raise NotSent, OSError."""
        connection = self._idle.take(url) or await self._connect(url)
        answer = IncomingAnswer(connection, read_seconds=self._timeouts.read, release=partial(self._idle.keep, url))
        try:
            connection.ask(request.head, answer, request.body)
            if not connection.is_writable:
                async with asyncio.timeout(self._timeouts.write):
                    await connection.wait_writable()
            await answer.read()
        except BaseException:
            connection.close()
            raise
        return answer

    def close(self) -> None:
        self._idle.close()

    async def _connect(self, url: str) -> ClientConnection:
        try:
            server = server_of(split_url(url))
            return await connect(server, ClientConnection, tls=self._tls, dial_seconds=self._timeouts.dial)
        except (OSError, ValueError) as error:
            raise NotSent(str(error) or "i/o timeout") from None


def _text(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")
