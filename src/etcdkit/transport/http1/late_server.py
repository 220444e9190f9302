"""An HTTP/1.1 server that is built when its first client comes.

    first bytes of a client > connection() > LateConnection: reads no further > get() > the real server's protocol

Its modules are a third of all that a member imports, and many members never see an HTTP/1.1 request.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import cast

from etcdkit.base.errors import EtcdError
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.transport.mux import ProtocolServer


class LateHttp:
    """A ProtocolServer. `get` builds the real server, or returns it if it is there."""

    def __init__(self, get: Callable[[], Awaitable[ProtocolServer]], tasks: TaskOwner) -> None:
        self.get = get
        self.tasks = tasks
        self.waiting: set[LateConnection] = set()
        self._server: ProtocolServer | None = None

    def connection(self) -> asyncio.Protocol:
        """Return the protocol of a new connection."""
        return LateConnection(self) if self._server is None else self._server.connection()

    def connection_count(self) -> int:
        """Return the number of open connections."""
        return len(self.waiting) + (0 if self._server is None else self._server.connection_count())

    async def connect(self, connection: LateConnection) -> None:
        """Give a connection that waits to the real server."""
        self._server = await self.get()
        connection.hand_over(self._server.connection())

    def abort(self) -> None:
        """Drop the connections that still wait."""
        for connection in sorted(self.waiting, key=id):
            connection.abort()


class LateConnection(asyncio.Protocol):
    """A connection that waits until the server is built."""

    def __init__(self, late: LateHttp) -> None:
        self._late = late
        self._seen = b""
        self._transport: asyncio.Transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.pause_reading()
        self._late.waiting.add(self)
        self._late.tasks.start_request(self._late.connect(self), self._refuse)

    def data_received(self, data: bytes) -> None:
        """The mux gives the first bytes of the connection; no more are read."""
        self._seen += data

    def connection_lost(self, exc: BaseException | None) -> None:
        self._late.waiting.discard(self)

    def hand_over(self, protocol: asyncio.Protocol) -> None:
        self._late.waiting.discard(self)
        transport = self._transport
        if transport.is_closing():
            return
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        transport.resume_reading()
        protocol.data_received(self._seen)

    def abort(self) -> None:
        self._transport.abort()

    def _refuse(self, error: EtcdError) -> None:
        self.abort()
