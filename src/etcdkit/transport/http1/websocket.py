"""uvicorn's WebSocket, which can also send a long text frame in parts: a slow client then needs no copy of it.

It stays one frame, because simple clients do not join fragments. No other frame may come inside it. So the client's
input, which may need a pong or a close frame, waits for the last part, and so does a shutdown.
"""

import asyncio
from functools import partial
from typing import Any, Final

from uvicorn.protocols.utils import ClientDisconnected
from uvicorn.protocols.websockets.websockets_sansio_impl import WebSocketsSansIOProtocol

from etcdkit.transport.http1.gathered import CHUNK_REST_KEY

# RFC 6455, 5.2: a final text frame, whose length follows in 8 bytes. A shorter frame must not have this form.
LONG_TEXT_HEAD: Final = b"\x81\x7f"
LONG_TEXT_BYTES_MIN: Final = 1 << 16


class WebSocket(WebSocketsSansIOProtocol):
    """One connection. In a message with CHUNK_REST_KEY, "bytes" is a part of a text in UTF-8."""

    app: Any  # mypyc builds without uvicorn, which declares it

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        self._is_in_frame = False
        self._held_input = b""
        self._must_shut_down = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self.app = partial(_run_app, self.app, transport)

    def data_received(self, data: bytes) -> None:
        if self._is_in_frame:
            self._held_input += data
            self.transport.pause_reading()
        else:
            super().data_received(data)

    def shutdown(self) -> None:
        if self._is_in_frame:
            self._must_shut_down = True
        else:
            super().shutdown()

    async def send(self, message: Any) -> None:
        if CHUNK_REST_KEY in message:
            await self._send_part(message["bytes"], message[CHUNK_REST_KEY])
        else:
            assert not self._is_in_frame
            await super().send(message)

    async def _send_part(self, part: bytes, rest_bytes: int) -> None:
        await self.writable.wait()
        if self.transport.is_closing():
            raise ClientDisconnected
        if not self._is_in_frame:
            size = len(part) + rest_bytes
            assert size >= LONG_TEXT_BYTES_MIN
            part = LONG_TEXT_HEAD + size.to_bytes(8, "big") + part
        self._is_in_frame = rest_bytes > 0
        self.transport.write(part)
        if not self._is_in_frame and not self.transport.is_closing():
            self._after_frame()

    def _after_frame(self) -> None:
        data, self._held_input = self._held_input, b""
        if self._must_shut_down:
            self.shutdown()
        elif data:
            if not self.read_paused:
                self.transport.resume_reading()
            self.data_received(data)


async def _run_app(app: Any, transport: asyncio.BaseTransport, *arguments: Any) -> None:
    try:
        await app(*arguments)
    except asyncio.CancelledError:
        if not transport.is_closing():  # Else the program ends, and uvicorn would log a traceback.
            raise
