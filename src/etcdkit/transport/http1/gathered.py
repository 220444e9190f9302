"""The output of an HTTP/1.1 connection: one write in each turn of the loop."""

from typing import Any, Final

# Responses are gathered up to this size before they are written.
GATHERED_BYTES_MAX: Final = 64 * 1024
# In an ASGI message: its body is a part of one HTTP chunk or WebSocket frame, of which so many bytes follow.
CHUNK_REST_KEY: Final = "etcdkit.chunk_rest"


class Gathered:
    """A wrapper of the transport for responses: joins everything written in one turn of the loop into one write."""

    def __init__(self, transport: Any, loop: Any) -> None:
        self._transport = transport
        self._loop = loop
        self._pieces: list[bytes] = []
        self._bytes = 0  # Length of `_pieces`. Invariant: below GATHERED_BYTES_MAX between calls.
        self._is_flush_due = False
        self.was_active = False  # Set by each write to the transport; the connection resets it.

    def write(self, piece: bytes) -> None:
        if not self._is_flush_due:
            self._is_flush_due = True
            self._loop.call_soon(self._end_turn)
        self.hold(piece)

    def hold(self, piece: bytes) -> None:
        """Add a piece that may wait for the next `write` or `flush`."""
        self._pieces.append(piece)
        self._bytes += len(piece)
        if self._bytes >= GATHERED_BYTES_MAX:
            self.flush()

    def _end_turn(self) -> None:
        self._is_flush_due = False
        self.flush()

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
        return bool(self._transport.is_closing())
