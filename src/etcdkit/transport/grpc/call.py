"""The interface between the gRPC server and its handlers: `Call` for the handler, `StreamHandler` for the server.

    unary      client sends one message > handle(call) > call.respond(bytes) or call.fail(code, text), now or later
    streaming  client sends HEADERS     > open(call) returns a handler > on_message ... on_end ... on_close

The production `Call` is the HTTP/2 `Stream` itself: no wrapper is allocated per request. The protocols below exist so
that handlers can be typed, and tested with a plain object.

Rules
  * A unary call is answered exactly once. Once `closed` is true, answers are dropped silently.
  * `on_close` is always the last event of a streaming call and comes exactly once, whichever side ended it.
  * The transport never calls a handler while that handler is inside a call into the transport.
"""

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from etcdkit.transport.flow.budget import Accounts


class Call(Protocol):
    """One request, as its handler sees it."""

    user: object  # free slot for the API layer

    @property
    def path(self) -> bytes:
        """The method's path, `/package.Service/Method`."""

    @property
    def message(self) -> bytes:
        """The single request message of a unary call, decompressed."""

    @property
    def peer(self) -> str:
        """The client's address, `ip:port` or a socket's path."""

    @property
    def connection(self) -> object:
        """An object that all calls of one connection share, and no others."""

    @property
    def accounts(self) -> Accounts | None:
        """The connection's accounts in the memory budget; None if the call has no connection.

        The transport counts what is written. A handler claims room before it builds a large message.
        """

    @property
    def deadline(self) -> float | None:
        """The loop time at which the client's deadline (grpc-timeout) passes; None: it has none."""

    @property
    def closed(self) -> bool:
        """True once the client cancelled, the deadline passed or the connection was lost: answers are dropped."""

    def metadata(self, name: bytes) -> bytes | None:
        """Return the first value of a request header (lower case name), raw bytes: they need not be UTF-8."""

    def peer_common_name(self) -> bytes | None:
        """Return the common name of the client's verified TLS certificate, or None."""

    def respond(self, message: bytes | list[bytes]) -> None:
        """Answer a unary call: headers, one message (a list of chunks is joined while it is sent), status OK."""

    def fail(self, code: int, text: str) -> None:
        """End a unary or streaming call with a status that is not OK."""

    def start(self) -> None:
        """Send the response headers of a streaming call now; otherwise the first `write` sends them."""

    def write(self, message: bytes | list[bytes]) -> bool:
        """Queue one message of a streaming call. False: the queue is above the high mark, wait for `on_drain`.

        A list of chunks is joined while it is sent: a chunk that goes to many streams is in memory only once.
        """

    def finish(self, code: int = 0, text: str = "") -> None:
        """End a streaming call after the queued messages."""

    def pause_reading(self) -> None:
        """Stop `on_message`; the client's window then fills and it stops sending."""

    def resume_reading(self) -> None:
        """Deliver the messages that were held back, and continue."""


class StreamHandler(Protocol):
    """The application's side of one streaming call, returned by the method's `open`."""

    def on_message(self, message: bytes, /) -> None:
        """Handle one message. Its bytes count as consumed when this returns (unless reading was paused before)."""

    def on_end(self) -> None:
        """The client will send no more messages."""

    def on_close(self, error: int, /) -> None:
        """The call is over. `error` is 0 after a regular end, else the HTTP/2 error code (8 = cancelled)."""

    def on_drain(self) -> None:
        """The queue is below the low mark again, after `write` returned False."""
