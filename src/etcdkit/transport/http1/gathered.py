"""The output of an HTTP/1.1 connection: one write in each turn of the loop, and header names as Go writes them."""

from __future__ import annotations

import asyncio
import re
from typing import Final

# Responses are gathered up to this size before they are written.
GATHERED_BYTES_MAX: Final = 64 * 1024
# In an ASGI message: its body is a part of one HTTP chunk or WebSocket frame, of which so many bytes follow.
CHUNK_REST_KEY: Final = "etcdkit.chunk_rest"

FIELD_NAME: Final = re.compile(rb"(\n[\w-]+:)")


class Gathered:
    """A wrapper of the transport for responses: joins everything written in one turn of the loop into one write."""

    def __init__(self, transport: asyncio.Transport, loop: asyncio.AbstractEventLoop) -> None:
        self._transport = transport
        self._loop = loop
        self._pieces: list[bytes] = []
        self._bytes = 0  # Length of `_pieces`. Invariant: below GATHERED_BYTES_MAX between calls.
        self._is_in_chunk = False
        self.is_head_next = False
        self.was_active = False  # Set by each write to the transport; the connection resets it.

    def write(self, piece: bytes) -> None:
        if not self._pieces:
            self._loop.call_soon(self.flush)
        if self.is_head_next:
            self.is_head_next = False
            parts = FIELD_NAME.split(piece)
            parts[1::2] = map(bytes.title, parts[1::2])
            piece = b"".join(parts)
        self._pieces.append(piece)
        self._bytes += len(piece)
        if self._bytes >= GATHERED_BYTES_MAX:
            self.flush()

    def write_chunk_part(self, part: bytes, rest_bytes: int) -> None:
        if not self._is_in_chunk:
            self.write(b"%x\r\n" % (len(part) + rest_bytes))
        self._is_in_chunk = rest_bytes > 0
        self.write(part if rest_bytes else part + b"\r\n")

    def flush(self) -> None:
        """Write everything gathered so far. After the end of the connection it is dropped: uvloop would raise."""
        pieces, self._pieces, self._bytes = self._pieces, [], 0
        if pieces and not self._transport.is_closing():
            self.was_active = True
            self._transport.write(b"".join(pieces))

    def close(self) -> None:
        self.flush()
        self._transport.close()

    def is_closing(self) -> bool:
        return self._transport.is_closing()
