"""The server side of a peer's HTTP/1.1 connection: serves raft's paths, passes all others on.

    request line --- /raft, /raft/snapshot, /raft/probing, /raft/stream/... --> a handler of `requests.py`
                 \\-- anything else -----------------------------------------> the HTTP server of the peer port

The path of each request is examined anew. Once the other server has the connection, it keeps it: Go's members use
separate connections for the two.

Rules
  * Request line and head are at most 64 KiB and must arrive within 10 s: httptools has no limit of its own.
  * An idle connection is closed after the read timeout, as in etcd.
  * One request at a time: if more arrives before the response, the connection is closed after the response.
  * A response before the request's end (a refusal) ends the connection. More bytes are read and dropped for a moment:
    unread bytes would cause a TCP reset, which could overtake the response.
"""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from http import HTTPStatus
from typing import Final, Protocol

import httptools

from etcdkit.base.invariant import change_state
from etcdkit.transport.http1.plain import date_line
from etcdkit.transport.mux import ProtocolServer
from etcdkit.transport.peer.stream_kind import STREAM_PREFIX
from etcdkit.transport.peer.world import World

HEAD_BYTES_MAX: Final = 64 * 1024
HEAD_SECONDS_MAX: Final = 10.0
LINGER_SECONDS: Final = 0.5
OWN_PATHS: Final = (b"/raft", b"/raft/snapshot", b"/raft/snapshot/native", b"/raft/repair", b"/raft/probing")
TEXT: Final = "text/plain; charset=utf-8"

# A connection's states: how much of the current request has arrived, and what was written.
REQUEST_NONE: Final = "request none"  # or its path is not complete yet
REQUEST_IN_HEAD: Final = "request in head"
REQUEST_IN_BODY: Final = "request in body"
REQUEST_COMPLETE: Final = "request complete"
RESPONSE_DUE: Final = "response due"  # also after a response, if another request may follow
RESPONSE_STREAMING: Final = "response streaming"  # it has no end
RESPONSE_LAST: Final = "response last"  # it is written; input is dropped for LINGER_SECONDS

_NEXT_STATES: Final = {
    REQUEST_NONE: (REQUEST_IN_HEAD,),
    REQUEST_IN_HEAD: (REQUEST_IN_BODY,),
    REQUEST_IN_BODY: (REQUEST_COMPLETE,),
    REQUEST_COMPLETE: (REQUEST_NONE,),
    RESPONSE_DUE: (RESPONSE_STREAMING, RESPONSE_LAST),
    RESPONSE_STREAMING: (),
    RESPONSE_LAST: (),
}
_change: Final = partial(change_state, _NEXT_STATES)


class Handler(Protocol):
    """Handles one request. It may answer at any time; after the response only `on_lost` is called."""

    def on_body(self, data: bytes) -> None: ...
    def on_end(self) -> None: ...
    def on_lost(self, error: Exception | None) -> None: ...


class RequestHead:
    """The head of a request. Header names are in lower case."""

    def __init__(self, method: str, path: str, headers: dict[str, str]) -> None:
        self.method = method
        self.path = path
        self.headers = headers


def is_own_path(start: bytes) -> bool | None:
    """Return whether a request that starts with these bytes is raft's; None if the path is not complete yet."""
    words = start.lstrip(b"\r\n").split(b" ", 2)
    if len(words) < 3:
        # Bytes that are not HTTP go to the other server, which refuses them.
        return None if len(start) <= HEAD_BYTES_MAX and b"\n" not in start.lstrip(b"\r\n") else False
    path = words[1].partition(b"?")[0]
    return path in OWN_PATHS or path.startswith(STREAM_PREFIX.encode())


class PeerConnection(asyncio.Protocol):
    """One connection that a peer has opened; see the top of the file."""

    def __init__(
        self,
        world: World,
        connections: set[PeerConnection],
        *,
        begin: Callable[[RequestHead, PeerConnection], Handler | None],
        others: ProtocolServer,
    ) -> None:
        self._world = world
        self._connections = connections  # It adds and removes itself.
        self._find_handler = begin
        self._others = others
        self._loop = world.loop
        self.transport: asyncio.Transport
        self._start = b""  # Of a request whose path is not complete yet.
        self._parser: httptools.HttpRequestParser | None = None  # Invariant: None <=> REQUEST_NONE.
        self._handler: Handler | None = None
        self._url = bytearray()
        self._headers: dict[str, str] = {}
        self._pieces: list[bytes] = []
        self._head_bytes = 0
        self._request_state = REQUEST_NONE
        self._response_state = RESPONSE_DUE
        self._must_close = self._is_paused = False
        self._heard_at = self._begun_at = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self.own_headers: Sequence[tuple[str, str]] = ()  # Sent with every response to the current request.

    # ---- callbacks of the event loop

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport  # type: ignore[assignment]
        self._connections.add(self)
        self._heard_at = self._begun_at = self._loop.time()
        self._watch(self._world.timeouts.read_seconds)

    def data_received(self, data: bytes) -> None:
        self._heard_at = self._loop.time()
        if self._response_state != RESPONSE_DUE:
            return
        if self._request_state == REQUEST_COMPLETE:
            # More bytes arrived before the response to the current request.
            self._must_close = True
            return
        if self._parser is not None:
            self._feed(self._parser, data)
            return
        if not self._start:
            self._begun_at = self._heard_at
        self._start += data
        is_own = is_own_path(self._start)
        if is_own is None:
            return
        start, self._start = self._start, b""
        if is_own:
            self._request_state = _change(self._request_state, REQUEST_IN_HEAD)
            self._parser = httptools.HttpRequestParser(self)
            self._feed(self._parser, start)
        else:
            self._hand_over(start)

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        self._leave()
        handler, self._handler = self._handler, None
        if handler is not None:
            handler.on_lost(exc)

    # ---- reading

    def _feed(self, parser: httptools.HttpRequestParser, data: bytes) -> None:
        if self._request_state == REQUEST_IN_HEAD:
            self._head_bytes += len(data)
        try:
            parser.feed_data(data)
        except httptools.HttpParserError, httptools.HttpParserUpgrade:
            self._refuse_bytes(400)
            return
        if self._request_state == REQUEST_IN_HEAD:
            if self._head_bytes > HEAD_BYTES_MAX:
                self._refuse_bytes(431)
            return
        if self._handler is None:
            self._begin(parser)
        pieces, self._pieces = self._pieces, []
        if pieces and self._handler is not None and self._response_state == RESPONSE_DUE:
            self._handler.on_body(pieces[0] if len(pieces) == 1 else b"".join(pieces))
        if (
            self._request_state == REQUEST_COMPLETE
            and self._handler is not None
            and self._response_state == RESPONSE_DUE
        ):
            self._handler.on_end()

    def _begin(self, parser: httptools.HttpRequestParser) -> None:
        request = RequestHead(
            parser.get_method().decode("latin-1"),
            bytes(self._url).partition(b"?")[0].decode("latin-1"),
            self._headers,
        )
        if request.headers.get("expect", "").lower() == "100-continue":
            self.transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        handler = self._find_handler(request, self)
        if handler is not None:
            self._handler = handler

    def _refuse_bytes(self, status: int) -> None:
        """The bytes are not valid HTTP, or over a limit."""
        self._must_close = True
        self.answer(status, HTTPStatus(status).phrase)

    def pause(self) -> None:
        """Stop reading until `resume`. This time does not count as idle."""
        if not self._is_paused:
            self._is_paused = True
            self.transport.pause_reading()

    def resume(self) -> None:
        if self._is_paused and not self.transport.is_closing():
            self._is_paused = False
            self._heard_at = self._loop.time()
            self.transport.resume_reading()

    # ---- callbacks of the parser: they only store what they get

    def on_url(self, url: bytes) -> None:
        if self._request_state != REQUEST_COMPLETE:
            self._url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        if self._request_state != REQUEST_COMPLETE:
            self._headers[name.decode("latin-1").lower()] = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        if self._request_state == REQUEST_IN_HEAD and self._parser is not None:
            self._request_state = _change(self._request_state, REQUEST_IN_BODY)
            # Must be read here: the parser forgets it when it returns.
            self._must_close = self._must_close or not self._parser.should_keep_alive()

    def on_body(self, body: bytes) -> None:
        if self._request_state != REQUEST_COMPLETE:
            self._pieces.append(body)

    def on_message_begin(self) -> None:
        if self._request_state == REQUEST_COMPLETE:
            self._must_close = True

    def on_message_complete(self) -> None:
        if self._request_state != REQUEST_COMPLETE:  # else it is a pipelined request, which is dropped
            self._request_state = _change(self._request_state, REQUEST_COMPLETE)

    # ---- responses

    def answer(
        self,
        status: int,
        body: str | bytes = b"",
        *,
        content_type: str = TEXT,
        headers: Sequence[tuple[str, str]] = (),
    ) -> None:
        """Write the whole response. A str is an error text and gets a final newline, as in Go's http.Error."""
        if self._response_state != RESPONSE_DUE or self.transport.is_closing():
            return
        is_last = self._must_close or self._request_state != REQUEST_COMPLETE
        extra = [*self.own_headers, *headers]
        if isinstance(body, str):
            body = body.encode() + b"\n"
            extra.append(("X-Content-Type-Options", "nosniff"))
        if status != 204:
            extra += [("Content-Type", content_type), ("Content-Length", str(len(body)))]
        if is_last:
            extra.append(("Connection", "close"))
        if self._parser is not None and self._request_state != REQUEST_IN_HEAD and self._parser.get_method() == b"HEAD":
            body = b""
        self.transport.write(response_head(status, extra) + body)
        self._handler = None
        if is_last:
            self._linger()
        else:
            self._reset()

    def stream(self) -> None:
        """Write the head of an endless response; the owner of the stream then writes the chunks to the transport."""
        self._response_state = _change(self._response_state, RESPONSE_STREAMING)
        self.transport.write(response_head(200, [*self.own_headers, ("Transfer-Encoding", "chunked")]))

    def abort(self) -> None:
        self.transport.abort()

    def _linger(self) -> None:
        self._response_state = _change(self._response_state, RESPONSE_LAST)
        self.resume()
        self._watch(LINGER_SECONDS)

    def _reset(self) -> None:
        """Prepare for the next request."""
        self._request_state = _change(self._request_state, REQUEST_NONE)
        self._parser = None
        self._url.clear()
        self._headers = {}
        self.own_headers = ()
        self._pieces = []
        self._head_bytes = 0
        self._heard_at = self._begun_at = self._loop.time()

    def _hand_over(self, start: bytes) -> None:
        """Give the connection, and the bytes read so far, to the other server."""
        self._leave()
        other = self._others.connection()
        self.transport.set_protocol(other)
        other.connection_made(self.transport)
        other.data_received(start)

    # ---- time

    def _watch(self, seconds: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._loop.call_later(seconds, self._look)

    def _look(self) -> None:
        """Close an idle connection."""
        self._timer = None
        if self._response_state == RESPONSE_LAST:
            self.transport.abort()
            return
        if self._response_state == RESPONSE_STREAMING:
            return
        now, timeout = self._loop.time(), self._world.timeouts.read_seconds
        is_ours = self._is_paused or self._request_state == REQUEST_COMPLETE
        if not is_ours and now - self._heard_at >= timeout:
            self.transport.abort()
            return
        is_in_head = bool(self._start) or self._request_state == REQUEST_IN_HEAD
        if is_in_head and now - self._begun_at >= HEAD_SECONDS_MAX:
            self.transport.abort()
            return
        self._watch(timeout if is_ours else max(0.01, self._heard_at + timeout - now))

    def _leave(self) -> None:
        self._connections.discard(self)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


def response_head(status: int, headers: Sequence[tuple[str, str]]) -> bytes:
    fields = "".join([f"{name}: {value}\r\n" for name, value in headers])
    return b"HTTP/1.1 %d %s\r\n%s%s\r\n" % (
        status,
        HTTPStatus(status).phrase.encode(),
        date_line(),
        fields.encode("latin-1"),
    )
