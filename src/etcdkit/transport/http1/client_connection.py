"""The HTTP/1.1 client of a member: one connection, which gives each response to a reader as it arrives.

    connection.ask(head, reader, body)      the reader gets the response: head, pieces of the body, end
    answer = await reader.wait()            if the reader is a `client.IncomingAnswer`

Raft's streams and posts use it (`peer.client`), the v2 proxy, and all single requests (`http1.fetch`).

One request at a time. A connection whose request was abandoned is closed, never reused.
"""

import asyncio
from math import inf
from typing import Protocol

from etcdkit.transport.http1.message import CUT_OFF_TEXT, AnswerParser, HttpFailed


class AnswerReader(Protocol):
    """Receives a response. Exactly one of `on_end` and `on_lost` is called, as the last call."""

    def on_head(self, head: AnswerParser) -> None: ...
    def on_body(self, data: bytes) -> None: ...
    def on_end(self) -> None: ...
    def on_lost(self, error: Exception) -> None: ...


class ClientConnection(asyncio.Protocol):
    """See the top of the file."""

    def __init__(self) -> None:
        self._transport: asyncio.Transport | None = None
        self._reader: AnswerReader | None = None  # Invariant: None if no request is in flight.
        self._parser: AnswerParser | None = None  # Of the last response.
        self._writable = asyncio.Event()
        self._writable.set()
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
        if not self._transport.is_closing():
            self._transport.write(head + body)

    def write(self, data: bytes) -> None:
        assert self._transport is not None
        self._transport.write(data)

    @property
    def is_writable(self) -> bool:
        """Whether `wait_writable` would return at once."""
        return self._writable.is_set()

    async def wait_writable(self) -> None:
        """Wait until most of the written data is sent, or the connection is lost."""
        await self._writable.wait()

    def hand_over(self, protocol: asyncio.Protocol) -> None:
        """Give the connection to another protocol: it is the tunnel of a proxy now. Raise HttpFailed."""
        transport, self._transport = self._transport, None
        if transport is None:
            raise HttpFailed(CUT_OFF_TEXT)
        transport.set_protocol(protocol)
        protocol.connection_made(transport)

    def set_reading(self, is_wanted: bool) -> None:
        """Pause or resume reading. A reader that is slower than the server needs that."""
        if self._transport is not None and is_wanted != self._transport.is_reading():
            (self._transport.resume_reading if is_wanted else self._transport.pause_reading)()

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
        self._writable.clear()

    def resume_writing(self) -> None:
        self._writable.set()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._writable.set()
        self._lost.set_result(exc or EOFError("EOF"))
        self._lose(self._lost.result())

    def eof_received(self) -> bool:
        if self._reader is not None and self._parser is not None and self._parser.ends_with_connection:
            reader, self._reader = self._reader, None
            reader.on_end()
        self.close()  # without waiting for the rest of a request that the server does not read
        return False

    def data_received(self, data: bytes) -> None:
        reader, parser = self._reader, self._parser
        if reader is None or parser is None:
            # A response without a request: later responses could not be matched to their requests.
            self.close()
            return
        had_head = parser.has_head
        try:
            body = parser.feed(data)
        except HttpFailed as error:
            self.close()
            self._lose(error)
            return
        if parser.has_head and not had_head:
            reader.on_head(parser)
        # `on_head` may have closed the connection.
        if body and self._reader is reader:
            reader.on_body(body)
        if parser.is_complete and self._reader is reader:
            self._reader = None
            self.set_reading(True)  # an idle connection must notice that the server closes it
            reader.on_end()

    def _lose(self, error: Exception) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            reader.on_lost(error)
