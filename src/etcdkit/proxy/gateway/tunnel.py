"""A tunnel: joins two connections, and sends to each one what the other one receives.

Memory per tunnel is limited: while one side does not read, the other one is not read from. If one side closes, its last
data is still delivered, then the other side is closed too, as in etcd.
"""

import asyncio
from collections.abc import Callable
from typing import Final, cast

# If so many bytes wait for one side, the other one is no longer read.
BUFFER_BYTES_MAX: Final = 256 * 1024


class TunnelEnd(asyncio.Protocol):
    """One of the two connections."""

    def __init__(self, on_connected: Callable[[TunnelEnd], None] | None = None) -> None:
        self._on_connected = on_connected
        self._other: TunnelEnd | None = None
        self._early = b""  # Data that arrived before `join`: one read at most.
        self._transport: asyncio.Transport | None = None  # None before the connection is made and after it is lost.
        self.on_lost: Callable[[], object] | None = None  # Called if the connection ends before `join`.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(BUFFER_BYTES_MAX)
        if self._on_connected is not None:
            self._on_connected(self)

    def join(self, other: TunnelEnd) -> None:
        """Forward from now on in both directions."""
        assert self._other is None and other._other is None
        self._other, other._other = other, self
        for end in (self, other):
            end._forward_early()
            if end._transport is None:
                end._other_side.close()

    def close(self) -> None:
        """Close after everything that was forwarded is sent."""
        if self._transport is not None:
            self._transport.close()

    def data_received(self, data: bytes) -> None:
        if self._other is None:
            self._early += data
            self._set_reading(False)
        elif self._other._transport is not None:
            self._other._transport.write(data)

    def pause_writing(self) -> None:
        self._other_side._set_reading(False)

    def resume_writing(self) -> None:
        self._other_side._set_reading(True)

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        if self._other is not None:
            self._other.close()
        elif self.on_lost is not None:
            self.on_lost()

    @property
    def _other_side(self) -> TunnelEnd:
        assert self._other is not None
        return self._other

    def _forward_early(self) -> None:
        early, self._early = self._early, b""
        if early:
            self._set_reading(True)
            self.data_received(early)

    def _set_reading(self, reads: bool) -> None:
        if self._transport is None or self._transport.is_closing():
            return
        if reads:
            self._transport.resume_reading()
        else:
            self._transport.pause_reading()
