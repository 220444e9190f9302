"""HTTP/1.1 client of the v2 proxy: sends requests to members over connection pools, and reads responses in pieces.

    answer = await upstream.send("http://10.0.0.1:2379", request)    # returns when the head has arrived
    while piece := await answer.read(): ...
    answer.close()

`NotSent` means that no member has seen the request; after any other OSError it may have been carried out.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from etcdkit.transport.http1.fetch import open_streams, split_url
from etcdkit.transport.http1.message import AnswerParser
from etcdkit.transport.http1.request_head import format_head
from etcdkit.transport.tls import TlsClient

READ_BYTES: Final = 64 * 1024
# etcd's DefaultMaxIdleConnsPerHost: 128 concurrent requests reuse connections, further ones open their own.
IDLE_CONNECTIONS_MAX: Final = 128

Headers = Sequence[tuple[bytes, bytes]]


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
    headers: Headers
    body: bytes


class Upstream:
    """Connection pools for all members."""

    def __init__(self, tls: TlsClient, timeouts: UpstreamTimeouts) -> None:
        self._tls = tls
        self._timeouts = timeouts
        self._idle: defaultdict[str, list[UpstreamConnection]] = defaultdict(list)  # By URL; IDLE_CONNECTIONS_MAX each.

    async def send(self, url: str, request: ProxiedRequest) -> UpstreamAnswer:
        """Return the response of the member at `url` when its head has arrived. Raise NotSent, OSError."""
        connection = self._take_idle(url) or await self._connect(url)
        answer = UpstreamAnswer(self, url, connection, has_body=request.method != "HEAD")
        try:
            await connection.write(request, self._timeouts.write)
            await answer.wait_head()
        except BaseException:
            connection.abort()
            raise
        return answer

    def keep(self, url: str, connection: UpstreamConnection) -> None:
        """Return a connection to the pool, after its response was read to the end."""
        idle = self._idle[url]
        if len(idle) < IDLE_CONNECTIONS_MAX:
            idle.append(connection)
        else:
            connection.abort()

    def close(self) -> None:
        for idle in self._idle.values():
            for connection in idle:
                connection.abort()
        self._idle.clear()

    @property
    def read_seconds(self) -> float | None:
        return self._timeouts.read

    def _take_idle(self, url: str) -> UpstreamConnection | None:
        idle = self._idle[url]
        while idle:
            connection = idle.pop()
            if connection.is_open:
                return connection
            connection.abort()
        return None

    async def _connect(self, url: str) -> UpstreamConnection:
        try:
            streams = await open_streams(split_url(url), tls=self._tls, dial_seconds=self._timeouts.dial)
            return UpstreamConnection(*streams)
        except (OSError, ValueError) as error:
            raise NotSent(str(error) or "i/o timeout") from None


class UpstreamConnection:
    """One connection to a member; it carries one request at a time."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self._writer = writer

    @property
    def is_open(self) -> bool:
        return not self.reader.at_eof() and not self._writer.is_closing()

    async def write(self, request: ProxiedRequest, timeout_seconds: float | None) -> None:
        fields = [(_text(name), _text(value)) for name, value in request.headers]
        if request.body or request.method in ("POST", "PUT", "PATCH"):
            fields.append(("content-length", str(len(request.body))))
        self._writer.write(format_head(request.method, _text(request.target), fields) + request.body)
        async with asyncio.timeout(timeout_seconds):
            await self._writer.drain()

    def abort(self) -> None:
        self._writer.transport.abort()


def _text(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")


class UpstreamAnswer:
    """The response of a member."""

    def __init__(self, upstream: Upstream, url: str, connection: UpstreamConnection, *, has_body: bool) -> None:
        self._upstream = upstream
        self._url = url
        self._connection = connection
        self._parser = AnswerParser(has_body=has_body)
        self._unread = b""  # Start of the body that arrived with the head.
        self._is_closed = False

    @property
    def status(self) -> int:
        return self._parser.status

    @property
    def headers(self) -> Headers:
        """Names are in lower case."""
        return self._parser.fields

    async def wait_head(self) -> None:
        while not self._parser.has_head:
            self._unread = await self._receive()

    async def read(self) -> bytes:
        """Return the next piece of the body, empty at its end. Raise OSError if the body is cut off."""
        piece, self._unread = self._unread, b""
        while not piece and not self._parser.is_complete:
            piece = await self._receive()
        return piece

    def close(self) -> None:
        """Return the connection to the pool after a complete response, if the member allows it; else close it."""
        if self._is_closed:
            return
        self._is_closed = True
        if self._parser.is_complete and self._parser.keeps_alive and self._connection.is_open:
            self._upstream.keep(self._url, self._connection)
        else:
            self._connection.abort()

    async def _receive(self) -> bytes:
        async with asyncio.timeout(self._upstream.read_seconds):
            data = await self._connection.reader.read(READ_BYTES)
        return self._parser.feed(data)
