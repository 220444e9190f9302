"""What coroutines need to use a `ClientConnection`: a response to wait for, and a pool of idle connections."""

import asyncio
from collections import defaultdict, deque
from collections.abc import Callable
from typing import Final

from etcdkit.transport.http1.client_connection import ClientConnection
from etcdkit.transport.http1.message import CUT_OFF_TEXT, AnswerParser, HttpAnswer, HttpFailed

# More unread pieces of a response pause its connection, so a slow reader costs little memory. One has at most 256 KiB.
PIECES_MAX: Final = 2


class IdleConnections:
    """Keeps up to `count_max` connections for each URL, until their next request or for `seconds`."""

    def __init__(self, count_max: int, seconds: float) -> None:
        self._count_max = count_max
        self._seconds = seconds
        self._by_url: defaultdict[object, list[tuple[ClientConnection, asyncio.TimerHandle]]] = defaultdict(list)

    def take(self, url: object) -> ClientConnection | None:
        while self._by_url[url]:
            connection, timer = self._by_url[url].pop()
            timer.cancel()
            if connection.is_usable:
                return connection
            connection.close()
        return None

    def keep(self, url: object, connection: ClientConnection) -> None:
        """Keep the connection if there is room and it can carry another request; otherwise close it."""
        idle = self._by_url[url]
        if connection.is_usable and len(idle) < self._count_max:
            idle.append((connection, asyncio.get_running_loop().call_later(self._seconds, connection.close)))
        else:
            connection.close()

    def close(self) -> None:
        for url in self._by_url:
            while connection := self.take(url):
                connection.close()


class IncomingAnswer:
    """A response to read as a whole, or in pieces. Reading raises OSError if it is cut off, invalid or late."""

    head: AnswerParser  # Set when the first `read` returns.

    def __init__(
        self,
        connection: ClientConnection,
        *,
        read_seconds: float | None = None,
        release: Callable[[ClientConnection], None] = ClientConnection.close,
    ) -> None:
        """`read_seconds` limits the wait for each piece. `release` gets the connection at `close`."""
        self._connection = connection
        self._read_seconds = read_seconds
        self._release = release
        self._pieces: deque[bytes | Exception] = deque()
        self._arrival: asyncio.Future[None] | None = None  # what `read` waits for

    @property
    def has_come(self) -> bool:
        """Whether `read` would return or raise at once."""
        return len(self._pieces) > 0

    async def read(self) -> bytes:
        """Return nothing when the head has arrived; then each piece of the body; then nothing again."""
        if not self._pieces:
            self._connection.set_reading(True)
            self._arrival = asyncio.get_running_loop().create_future()
            if self._read_seconds is None:
                await self._arrival
            else:
                async with asyncio.timeout(self._read_seconds):
                    await self._arrival
        piece = self._pieces.popleft()
        if isinstance(piece, Exception):
            raise piece
        return piece

    async def wait(self) -> HttpAnswer:
        """Return the whole response."""
        body = bytearray(await self.read())
        while piece := await self.read():
            body += piece
        return HttpAnswer(self.head.status, self.head.headers, bytes(body))

    def close(self) -> None:
        self._release(self._connection)

    def on_head(self, head: AnswerParser) -> None:
        self.head = head
        self._add(b"")

    def on_body(self, data: bytes) -> None:
        self._connection.set_reading(len(self._pieces) < PIECES_MAX)
        self._add(data)

    def on_end(self) -> None:
        self._add(b"")

    def on_lost(self, error: Exception) -> None:
        self._add(HttpFailed(CUT_OFF_TEXT) if isinstance(error, EOFError) else error)

    def _add(self, piece: bytes | Exception) -> None:
        self._pieces.append(piece)
        if self._arrival is not None and not self._arrival.done():
            self._arrival.set_result(None)
