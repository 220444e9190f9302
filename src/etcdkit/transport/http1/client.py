"""The HTTP/1.1 client of a member: one connection, which gives each response to a reader as it arrives.

    connection.ask(head, reader, body)      the reader gets the response: head, pieces of the body, end
    answer = await reader.wait()            if the reader is a `WholeAnswer`

Raft's streams and posts use it (`peer.client`), and so do all single requests (`http1.fetch`).

One request at a time. A connection whose request was abandoned is closed, never reused.
"""

from __future__ import annotations

import asyncio
import ssl
from math import inf
from typing import Protocol

from etcdkit.transport.http1.message import CUT_OFF_TEXT, AnswerParser, HttpAnswer, HttpFailed


class AnswerReader(Protocol):
    """Receives a response. Exactly one of `on_end` and `on_lost` is called, as the last call."""

    def on_head(self, status: int, headers: dict[str, str]) -> None: ...
    def on_body(self, data: bytes) -> None: ...
    def on_end(self) -> None: ...
    def on_lost(self, error: Exception) -> None: ...


class ClientConnection(asyncio.Protocol):
    """See the top of the file."""

    def __init__(self) -> None:
        self._transport: asyncio.Transport | None = None
        self._reader: AnswerReader | None = None  # Invariant: None if no request is in flight.
        self._parser: AnswerParser | None = None  # Of the last response.
        self._is_head_told = False
        self._drained: asyncio.Future[None] | None = None
        self._is_paused = False
        self._lost: asyncio.Future[Exception] = asyncio.get_running_loop().create_future()  # gets the reason

    # ---- requests

    @property
    def is_usable(self) -> bool:
        """Whether another request may be sent."""
        return (
            self._transport is not None
            and not self._transport.is_closing()
            and self._reader is None
            and (self._parser is None or self._parser.keeps_alive)
        )

    def ask(self, head: bytes, reader: AnswerReader, body: bytes = b"", *, body_bytes_max: float = inf) -> None:
        """Send a request, or its beginning (`write` sends the rest); `reader` gets the response.

        A response with a body of more than `body_bytes_max` ends the connection.
        """
        assert self._reader is None
        if self._transport is None:
            reader.on_lost(self._lost.result())
            return
        self._reader = reader
        self._parser = AnswerParser(
            has_body=not head.startswith((b"HEAD ", b"CONNECT ")), body_bytes_max=body_bytes_max
        )
        self._is_head_told = False
        if not self._transport.is_closing():
            self._transport.write(head + body)

    def write(self, data: bytes) -> None:
        assert self._transport is not None
        self._transport.write(data)

    async def wait_writable(self) -> None:
        """Wait until most of the written data is sent, or the connection is lost."""
        if self._is_paused and self._transport is not None and not self._transport.is_closing():
            self._drained = asyncio.get_running_loop().create_future()
            await self._drained

    async def start_tls(self, context: ssl.SSLContext, host: str | None) -> None:
        """Continue with TLS, through the tunnel of a proxy. Raise OSError."""
        if self._transport is None:
            raise HttpFailed(CUT_OFF_TEXT)
        loop = asyncio.get_running_loop()
        self._transport = await loop.start_tls(self._transport, self, context, server_hostname=host)

    async def wait_closed(self) -> None:
        await asyncio.shield(self._lost)

    def close(self) -> None:
        """Close now. A reader that still waits gets `on_lost`."""
        if self._transport is not None:
            self._transport.abort()

    # ---- the event loop's calls

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport  # type: ignore[assignment]

    def pause_writing(self) -> None:
        self._is_paused = True

    def resume_writing(self) -> None:
        self._is_paused = False
        self._wake_writer()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._wake_writer()
        if not self._lost.done():  # a failed `start_tls` may report it twice
            self._lost.set_result(exc or EOFError("EOF"))
        self._lose(self._lost.result())

    def eof_received(self) -> bool:
        if self._reader is not None and self._parser is not None and self._parser.ends_with_connection:
            self.data_received(b"")
        self.close()  # without waiting for the rest of a request that the server does not read
        return False

    def data_received(self, data: bytes) -> None:
        reader, parser = self._reader, self._parser
        if reader is None or parser is None:
            # A response without a request: later responses could not be matched to their requests.
            self.close()
            return
        try:
            body = parser.feed(data)
        except HttpFailed as error:
            self._fail(error)
            return
        if not self._is_head_told and parser.has_head:
            self._is_head_told = True
            reader.on_head(parser.status, parser.headers)
        # `on_head` may have closed the connection.
        if body and self._reader is reader:
            reader.on_body(body)
        if parser.is_complete and self._reader is reader:
            self._reader = None
            reader.on_end()

    # ---- ends

    def _fail(self, error: Exception) -> None:
        self.close()
        self._lose(error)

    def _lose(self, error: Exception) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            reader.on_lost(error)

    def _wake_writer(self) -> None:
        if self._drained is not None and not self._drained.done():
            self._drained.set_result(None)


class WholeAnswer:
    """Collects a whole response; `wait` returns it."""

    def __init__(self) -> None:
        self._answer: asyncio.Future[HttpAnswer] = asyncio.get_running_loop().create_future()
        self._status = 0
        self._headers: dict[str, str] = {}
        self._body = bytearray()

    async def wait(self) -> HttpAnswer:
        """Return the response. Raise OSError if the connection is lost, or the response is invalid."""
        return await self._answer

    @property
    def has_come(self) -> bool:
        """Whether `wait` would return or raise at once."""
        return self._answer.done()

    def on_head(self, status: int, headers: dict[str, str]) -> None:
        self._status = status
        self._headers = headers

    def on_body(self, data: bytes) -> None:
        self._body += data

    def on_end(self) -> None:
        if not self._answer.done():
            self._answer.set_result(HttpAnswer(self._status, self._headers, bytes(self._body)))

    def on_lost(self, error: Exception) -> None:
        if not self._answer.done():
            self._answer.set_exception(HttpFailed(CUT_OFF_TEXT) if isinstance(error, EOFError) else error)
            # If the caller is gone, this avoids asyncio's warning about an error that was never read.
            self._answer.exception()
