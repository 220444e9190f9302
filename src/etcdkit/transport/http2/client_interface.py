"""What the gRPC channels need of the client side of HTTP/2. `client` loads one of its two implementations.

Neither does I/O. A session gets the received bytes, and writes to any object with the methods of an asyncio transport.
"""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from etcdkit.transport.grpc.call import StreamHandler


class Http2Stream(Protocol):
    """One call. Its outcome is final when its handler gets `on_close`."""

    # Gets the size of a message that begins to arrive, at least once. False refuses it as TOO_LARGE.
    admit: Callable[[int], bool] | None

    @property
    def session(self) -> Http2Session: ...
    @property
    def message(self) -> bytes | None: ...
    @property
    def http_status(self) -> bytes | None: ...
    @property
    def grpc_status(self) -> bytes | None: ...
    @property
    def grpc_message(self) -> bytes | None: ...
    @property
    def error(self) -> int: ...
    @property
    def expired(self) -> bool: ...
    @property
    def unprocessed(self) -> bool:
        """The request was never sent, was refused before its last byte was sent, or is above a GOAWAY's last stream.

        REFUSED_STREAM alone proves nothing: HAProxy also sends it for a request that it has forwarded.
        """

    @property
    def refusal(self) -> int: ...
    @property
    def refused_value(self) -> int: ...
    def write(self, message: bytes) -> bool:
        """Queue a message. False: wait for `on_drain`, or the call is over."""

    def finish(self) -> None:
        """No more messages will be written."""

    def reset(self) -> None:
        """Cancel the call."""

    def pause_reading(self) -> None:
        """Let the stream's window fill up, so that the server stops sending."""

    def resume_reading(self) -> None: ...


class Http2Session(Protocol):
    """One connection, and its asyncio protocol.

    After a GOAWAY it is `draining`: the calls that the server has accepted complete, the others end as
    `unprocessed`, and the connection closes after the last one.
    """

    @property
    def endpoint(self) -> Http2Endpoint: ...
    @property
    def transport(self) -> Any: ...
    @property
    def alive(self) -> bool: ...
    @property
    def draining(self) -> bool: ...
    @property
    def last_error(self) -> str | None: ...
    @property
    def open_streams(self) -> int: ...
    @property
    def peer_streams_max(self) -> int: ...
    def connection_made(self, transport: Any) -> None: ...
    def data_received(self, data: bytes) -> None: ...
    def connection_lost(self, exc: Exception | None) -> None: ...
    def request(
        self,
        path: bytes,
        metadata: Sequence[tuple[bytes, bytes]],
        handler: StreamHandler,
        message: bytes | None,
        deadline: float,
    ) -> Http2Stream:
        """Start a call, which is unary if it has a message. Raise ConnectionError if no more calls are accepted."""

    def ping(self) -> None: ...
    def flush(self) -> None: ...
    def goaway(self) -> None: ...
    def close(self) -> None: ...
    def abort(self, reason: str) -> None: ...


class Http2Endpoint(Protocol):
    """The settings and connections of one channel. Without an event loop, the channel calls `flush` and `expire`."""

    @property
    def message_bytes_max(self) -> int: ...
    def sessions(self) -> Sequence[Http2Session]: ...
    def flush(self) -> None: ...
    def expire(self, now: float) -> object:
        """End the calls whose deadline has passed."""

    @property
    def sweep(self) -> Callable[..., object]:
        """Pings silent connections, and drops those that have not answered. `grpc.keepalive` has the arguments."""
