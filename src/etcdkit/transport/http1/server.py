"""The HTTP/1.1 server for ASGI applications: uvicorn's httptools protocol, with limits on what a request may cost.

httptools keeps an endless header as long as bytes come (200 MB were accepted in a test), and uvicorn queues every
pipelined request. So bytes reach the parser in pieces of at most 4 KiB while a header is incomplete, and are counted
first:

    head     64 KiB, and 10 s from its first byte (or from the start of the connection)
    body     BODY_BYTES_MAX for the application; chunk headers and trailers count as overhead, which is limited too
    pipeline 64 waiting requests

The application sees ordinary ASGI, with the common name of the client's certificate in the scope's state.

Differences between uvicorn and Go's server that are corrected here
  * `Connection: Upgrade` to anything but a WebSocket (the JDK's client and `curl --http2` offer HTTP/2 this way) may be
    ignored, but httptools reads nothing after such a head. So it gets the head again, without the upgrade header.
  * Lines of a head may end in LF alone, as a shell's `echo` writes them. Folded header lines stay refused.
  * Paths may contain bytes outside ASCII (request_line.py), unless the request came in one read with the previous one.
  * Everything written in one turn of the loop leaves in one write: a small response's body comes with its head.
  * The form of responses (response.py).
  * A client that has shut down only its sending side still gets its response. It counts as gone once there was nothing
    to send for a second: without a write, it looks the same as a client that has closed its socket.

uvicorn's other protocol, on h11, is not used: its patterns take quadratic time in the length of a header. One value of
16 KB, blanks and a NUL, blocked the loop for seconds.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import Any, Final, cast

import httptools
from uvicorn import Config
from uvicorn.protocols.http.flow_control import HIGH_WATER_LIMIT, FlowControl
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle
from uvicorn.server import ServerState

from etcdkit.base.host import socket_options
from etcdkit.base.invariant import change_state
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.flow.http import STATE_KEY, HttpFlow, run_charged
from etcdkit.transport.gil import yield_to_threads
from etcdkit.transport.http1.deadline import Deadline
from etcdkit.transport.http1.gathered import GATHERED_BYTES_MAX, Gathered
from etcdkit.transport.http1.plain import (
    BODY_BYTES_MAX,
    BODY_TOO_LARGE_TEXT,
    PlainFront,
    PlainReader,
    PlainReply,
    PlainService,
)
from etcdkit.transport.http1.request_line import is_escaped_well, mend_first_line
from etcdkit.transport.http1.response import ResponseWriter

HEAD_BYTES_MAX: Final = 64 * 1024
HEAD_SECONDS_MAX: Final = 10.0
PIECE_BYTES: Final = 4 * 1024
PIPELINED_MAX: Final = 64
# A chunk has at least five bytes of overhead: no ordinary client sends chunks of less than five bytes on average.
OVERHEAD_PER_BODY_BYTE: Final = 1
# How long the bytes of one read may be parsed before other connections get their turn.
PARSE_SECONDS_MAX: Final = 0.0005
# Go's server keeps an idle connection for ever; uvicorn needs a number.
KEEP_ALIVE_SECONDS: Final = 300
# How long a client that has shut down its sending side may wait for the next part of its response.
HALF_CLOSED_SECONDS: Final = 1.0
# Python's clients send a head and its body in two writes, and networks divide bodies. A plain head waits this long.
BODY_WAIT_SECONDS: Final = 0.05
# Only a request of at most this size waits: uvicorn, too, buffers so much before the application has asked for memory.
HELD_BYTES_MAX: Final = HIGH_WATER_LIMIT

_ERROR_RESPONSES: Final = {
    400: b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 15\r\n\r\n400 Bad Request",
    408: b"HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 0\r\n\r\n",
    413: b"HTTP/1.1 413 Request Entity Too Large\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s"
    % (len(BODY_TOO_LARGE_TEXT), BODY_TOO_LARGE_TEXT),
    431: b"HTTP/1.1 431 Request Header Fields Too Large\r\nConnection: close\r\nContent-Length: 0\r\n\r\n",
}

# A connection's states: where its parser is, and how it ends.
PARSER_IDLE: Final = "parser idle"  # between two requests
PARSER_IN_HEAD: Final = "parser in head"
PARSER_REPEATING: Final = "parser repeating"  # it gets the head again, without its upgrade header
PARSER_IN_BODY: Final = "parser in body"
LIFE_OPEN: Final = "life open"
LIFE_HALF_CLOSED: Final = "life half closed"  # the client has shut down its sending side, and waits for responses
LIFE_CLOSING: Final = "life closing"  # it closes after the plain response in progress
LIFE_STOPPED: Final = "life stopped"  # refused, lost, or given to a WebSocket: nothing more is parsed

_NEXT_STATES: Final = {
    PARSER_IDLE: (PARSER_IN_HEAD,),
    PARSER_IN_HEAD: (PARSER_REPEATING, PARSER_IN_BODY),
    PARSER_REPEATING: (PARSER_IN_HEAD,),
    PARSER_IN_BODY: (PARSER_IDLE,),
    LIFE_OPEN: (LIFE_HALF_CLOSED, LIFE_CLOSING, LIFE_STOPPED),
    LIFE_HALF_CLOSED: (LIFE_CLOSING, LIFE_STOPPED),
    LIFE_CLOSING: (LIFE_STOPPED,),
    LIFE_STOPPED: (LIFE_STOPPED,),
}
_change: Final = partial(change_state, _NEXT_STATES)


class HttpServer:
    """All HTTP/1.1 connections of one application."""

    def __init__(
        self,
        app: Any,
        *,
        loop: asyncio.AbstractEventLoop,
        body_bytes_max: int = BODY_BYTES_MAX,
        socket_prefixes: tuple[bytes, ...] = (),
        plain: PlainService | None = None,
        budget: Budget | None = None,
    ) -> None:
        """Accept WebSockets only on paths below `socket_prefixes`; elsewhere an upgrade request is an ordinary request.

        `plain` is asked first: it may answer plain requests without the application. Servers for peers and for
        metrics have no `budget`.
        """
        self._loop = loop
        self.app = app
        self.budget = budget
        self.socket_prefixes = socket_prefixes
        # Each option that uvicorn's protocols read is set by name: defaults change, and some come from the environment.
        self._config = Config(
            partial(run_charged, app),
            interface="asgi3",
            factory=False,
            http="httptools",
            http2=False,
            ws=cast(type[asyncio.Protocol], _make_websocket) if socket_prefixes else "none",
            ws_max_size=body_bytes_max,
            # As in etcd: no WebSocket pings, no compression.
            ws_ping_interval=None,
            ws_ping_timeout=None,
            ws_per_message_deflate=False,
            lifespan="off",
            reset_contextvars=False,
            # The address of a client is that of its connection, whatever X-Forwarded-For says.
            proxy_headers=False,
            forwarded_allow_ips=[],
            root_path="",
            headers=None,
            server_header=False,
            date_header=False,
            limit_concurrency=None,
            timeout_keep_alive=KEEP_ALIVE_SECONDS,
            workers=1,
            env_file=None,
            # These leave the loggers alone: see GuardedHttp.
            log_config=None,
            log_level=None,
            access_log=True,
        )
        self._config.load()
        self._state = ServerState()
        self.body_bytes_max = body_bytes_max
        self._plain = plain
        self.plain_reader = PlainReader()
        self.is_draining = False

    def make_front(self, others: Callable[[bytes], None]) -> PlainFront | None:
        """Return what answers the plain requests of a new connection; None if the application answers all."""
        return None if self._plain is None else PlainFront(self.plain_reader, self._plain, others)

    def connection(self) -> GuardedHttp:
        """Return the protocol of a new connection."""
        return GuardedHttp(self, self._config, self._state, self._loop)

    def connection_count(self) -> int:
        """Return the number of open connections."""
        return len(self._state.connections)

    def announce_shutdown(self) -> None:
        """Add `Connection: close` to further responses. Idle connections stay open: a request may be on its way."""
        self.is_draining = True
        for connection in self._list_connections():
            connection.leave_fast_path()

    def is_busy(self, is_ignored: Callable[[bytes], bool]) -> bool:
        """Return whether any data is unsent, or a request is in progress whose path and query are not ignored."""
        return any(connection.is_busy(is_ignored) for connection in self._list_connections())

    def _list_connections(self) -> list[GuardedHttp]:
        """Return all but the WebSockets."""
        return [connection for connection in self._state.connections if isinstance(connection, GuardedHttp)]

    def close_gracefully(self) -> None:
        """Close idle connections now, the others after their current response."""
        for connection in sorted(self._state.connections, key=id):
            connection.shutdown()

    def abort(self) -> None:
        """Drop every connection now."""
        for connection in sorted(self._state.connections, key=id):
            transport = connection.transport
            if transport is not None:
                transport.abort()


def _make_websocket(**settings: Any) -> asyncio.Protocol:
    """Return uvicorn's protocol for one WebSocket, of which most members never see any: its import takes 20 ms."""
    from etcdkit.transport.http1.websocket import WebSocket

    return WebSocket(**settings)


def _find_host_and_port(address: object) -> tuple[str, int] | None:
    """A unix socket has none."""
    return (address[0], address[1]) if isinstance(address, tuple) else None


def _limit_socket_buffer(transport: asyncio.Transport) -> None:
    """Without this, a client must read a megabyte before its progress shows."""
    connection = transport.get_extra_info("socket")
    if connection is not None:
        socket_options.limit_unsent_bytes(connection, GATHERED_BYTES_MAX)


class GuardedHttp(HttpToolsProtocol):
    """uvicorn's protocol with limits on the cost of one request."""

    def __init__(self, server: HttpServer, config: Config, state: ServerState, loop: asyncio.AbstractEventLoop) -> None:
        super().__init__(config=config, server_state=state, app_state={}, _loop=loop)
        # Not by Config(access_log=False), which empties the logger of a host program that uses uvicorn, too.
        self.access_log = False
        self._server = server
        self._parser_state = PARSER_IDLE
        self._life = LIFE_OPEN
        self._in_first_line = False
        self._head_bytes = 0
        self._body_bytes = 0
        self._bytes_after_head = 0
        self._rest = b""  # bytes that were read but not parsed yet: for the loop's next turns
        self._held = b""  # a plain head, and the start of its body: see BODY_WAIT_SECONDS
        self._wait_limit = Deadline(loop)  # for the rest of a head, the body of a held one, or the next request
        self._is_head_timed = False
        self._half_closed_timer: asyncio.TimerHandle | None = None
        self._memory: HttpFlow | None = None
        self._running: RequestResponseCycle | None = None  # the request whose response is in progress
        self._out: Gathered
        self._plain_reply: PlainReply
        self._front = server.make_front(self.data_received)
        if self._front is not None:
            self.data_received = self._front.data_received  # type: ignore[method-assign]
        self._let_lines_end_in_lf(True)

    def connection_made(self, transport: Any) -> None:
        """In place of uvicorn's, which copies the socket for each address. The transport has both already."""
        self.connections.add(self)
        self.transport = transport
        self.flow = FlowControl(transport)
        local, remote = transport.get_extra_info("sockname"), transport.get_extra_info("peername")
        self.server = (local, None) if isinstance(local, str) else _find_host_and_port(local)
        self.client = _find_host_and_port(remote)
        is_secure = bool(transport.get_extra_info("sslcontext"))
        self.scheme = "https" if is_secure else "http"
        self._out = Gathered(transport, self.loop)
        self._plain_reply = PlainReply(transport.write, is_secure=is_secure)
        self._plain_reply.peer = f"{self.client[0]}:{self.client[1]}" if self.client else ""
        self._plain_reply.common_name = transport.get_extra_info("common_name")
        if self._front is not None:
            self._front.reply = self._plain_reply
        # Copied into the scope of every request, and of WebSockets.
        self.app_state["common_name"] = transport.get_extra_info("common_name")
        if self._server.budget is not None:
            _limit_socket_buffer(transport)
            self._memory = self.app_state[STATE_KEY] = HttpFlow(
                self._server.budget,
                self._plain_reply.peer,
                body_bytes_max=self._server.body_bytes_max,
                find_send_position=lambda: transport.get_write_buffer_size() or None,
                abort=transport.abort,
            )
        self._start_head_timer()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._half_closed_timer is not None:
            self._half_closed_timer.cancel()
        self._rest = b""
        self._plain_reply.lose()
        self._release_buffered()
        if self._running is not None:
            self.cycle = self._running  # else uvicorn tells only the last of several pipelined requests
        super().connection_lost(exc)
        self._drop_references()

    def _drop_references(self) -> None:
        """Break the reference cycles through this object: the garbage collector runs too rarely to free it."""
        self._life = _change(self._life, LIFE_STOPPED)
        self._wait_limit.close()
        del self.parser
        self.pipeline.clear()
        if self._front is not None:
            self._front = None
            del self.data_received

    def eof_received(self) -> bool:  # type: ignore[override]
        """Return whether the connection stays open: only while a complete request still waits for its response."""
        is_due = (
            self._plain_reply.is_open
            or bool(self._rest)
            or (self.cycle is not None and not self.cycle.response_complete and not self.cycle.more_body)
        )
        if is_due and self._half_closed_timer is None:
            if self._life == LIFE_OPEN:
                self._life = _change(self._life, LIFE_HALF_CLOSED)
            self._plain_reply.on_finished = self._after_plain_reply
            self._start_half_closed_timer()
        return is_due

    def _start_half_closed_timer(self) -> None:
        self._out.was_active = self.flow.write_paused
        self._half_closed_timer = self.loop.call_later(HALF_CLOSED_SECONDS, self._close_if_idle)

    def _close_if_idle(self) -> None:
        if self._out.was_active:
            self._start_half_closed_timer()
        else:
            self._out.close()

    def data_received(self, data: bytes) -> None:  # type: ignore[override]  # asyncio passes no memoryview
        if self._plain_reply.is_open:
            self._wait_for_plain_reply(data)
            return
        was_held = bool(self._held)
        data, self._held = self._held + data, b""
        if self._parser_state == PARSER_IDLE and self._serve_plainly(data, was_held):
            return
        if self._rest:
            self._rest += data  # reading was resumed meanwhile
            self.transport.pause_reading()
        else:
            self._feed_pieces(data)

    def _feed_pieces(self, data: bytes) -> None:
        at, until = 0, monotonic() + PARSE_SECONDS_MAX
        while at < len(data) and self._life != LIFE_STOPPED and not self.transport.is_closing():
            piece = data[at : at + PIECE_BYTES] if len(data) > PIECE_BYTES else data
            at += len(piece)
            self._feed(piece)
            if monotonic() > until and at < len(data):
                self._rest = data[at:]
                self.transport.pause_reading()
                self.loop.call_soon(self._go_on)
                yield_to_threads()
                return

    def _serve_plainly(self, data: bytes, was_held: bool) -> bool:
        """Answer without the application, if no other response is in progress and the client reads what it is sent.

        Return whether `data` is taken: a head may also be held until its body comes.
        """
        if self._front is None or self._rest or self.flow.write_paused or self._server.is_draining:
            return False
        if self.cycle is not None and not self.cycle.response_complete:
            return False
        if self._front.serve(data):
            self._stop_timers()
            return True
        missing_bytes = self._server.plain_reader.count_missing_bytes(data)
        if not 0 < missing_bytes <= HELD_BYTES_MAX - len(data):
            return False
        self._held = data
        if not was_held:
            self._stop_timers()
            self._wait_limit.set(BODY_WAIT_SECONDS, self._release_held)
        return True

    def _release_held(self) -> None:
        held, self._held = self._held, b""
        self._feed_pieces(held)

    def leave_fast_path(self) -> None:
        """Let `data_received` decide how the next request is served."""
        if self._front is not None:
            self._front.is_ahead = False

    def pause_writing(self) -> None:
        self.leave_fast_path()
        super().pause_writing()
        if self._memory is not None:
            self._memory.set_buffered(self.transport.get_write_buffer_size())

    def resume_writing(self) -> None:
        super().resume_writing()
        self._release_buffered()

    def _release_buffered(self) -> None:
        if self._memory is not None:
            self._memory.set_buffered(0)

    def _wait_for_plain_reply(self, data: bytes) -> None:
        """Keep the next requests for later. Reading goes on up to a limit: only reads show that the client hangs up."""
        assert self._front is not None
        self._front.is_ahead = False
        self._plain_reply.on_finished = self._after_plain_reply
        self._rest += data
        if len(self._rest) > HEAD_BYTES_MAX:
            if self._plain_reply.is_streamed:  # it may never end, and a disconnect would stay unnoticed as long
                self._life = _change(self._life, LIFE_STOPPED)
                self.transport.abort()
            else:
                self.transport.pause_reading()

    def _after_plain_reply(self) -> None:
        if self._life == LIFE_CLOSING or (self._life == LIFE_HALF_CLOSED and not self._rest):
            self._out.close()
        elif self._rest:
            self.loop.call_soon(self._go_on)

    def is_busy(self, is_ignored: Callable[[bytes], bool]) -> bool:
        """See `HttpServer.is_busy`."""
        if self._held or self.transport.get_write_buffer_size():
            return True
        if self._plain_reply.is_open:
            return not self._plain_reply.is_streamed
        if self.cycle is not None and not self.cycle.response_complete:
            return not is_ignored(self.url)
        return self._parser_state != PARSER_IDLE

    def shutdown(self) -> None:
        """Close now, or after the response in progress."""
        self._release_held()
        if not self._plain_reply.is_open:
            super().shutdown()
        elif self._life in (LIFE_OPEN, LIFE_HALF_CLOSED):
            self._life = _change(self._life, LIFE_CLOSING)
            self._plain_reply.on_finished = self._after_plain_reply

    def _go_on(self) -> None:
        rest, self._rest = self._rest, b""
        if self.transport.is_closing():
            return
        self.data_received(rest)
        if not self._rest and not self.flow.read_paused and not self.transport.is_closing():
            self.transport.resume_reading()

    def _feed(self, piece: bytes) -> None:
        if self._parser_state != PARSER_IN_BODY:
            if self._parser_state == PARSER_IDLE or self._in_first_line:
                self._in_first_line = b"\n" not in piece
                piece = mend_first_line(piece)
            self._head_bytes += len(piece)
            if self._head_bytes > HEAD_BYTES_MAX:
                return self._cut(431)
        else:
            self._bytes_after_head += len(piece)
        self._parse(piece)
        overhead = self._bytes_after_head - self._body_bytes
        if overhead > HEAD_BYTES_MAX + OVERHEAD_PER_BODY_BYTE * self._body_bytes:
            return self._cut(431)
        if len(self.pipeline) > PIPELINED_MAX:
            return self._cut(413)
        if self._parser_state == PARSER_IN_BODY or self._head_bytes == 0:
            self._stop_timers()
        elif not self._is_head_timed:
            self._start_head_timer()

    def _parse(self, piece: bytes) -> None:
        while piece:
            try:
                self.parser.feed_data(piece)
                return
            except httptools.HttpParserError:
                return self._cut(400)
            except httptools.HttpParserUpgrade as upgrade:
                if self._parser_state != PARSER_REPEATING:
                    self._release_buffered()  # this protocol hears no more of the connection
                    self.handle_websocket_upgrade()
                    return self._drop_references()
                piece = self._head_without_upgrade() + piece[upgrade.args[0] :]

    def _head_without_upgrade(self) -> bytes:
        version = self.parser.get_http_version().encode()
        lines = [b"%s %s HTTP/%s" % (self.parser.get_method(), self.url, version)]
        lines += [b"%s: %s" % header for header in self.headers if header[0] != b"upgrade"]
        return b"\r\n".join(lines) + b"\r\n\r\n"

    # ---- callbacks of the parser

    def on_message_begin(self) -> None:
        self._parser_state = _change(self._parser_state, PARSER_IN_HEAD)
        super().on_message_begin()

    def on_headers_complete(self) -> None:
        if not is_escaped_well(self.url):
            raise httptools.HttpParserError("bad escape in the path")
        if self.parser.should_upgrade() and not self._should_upgrade():
            # CONNECT is different: it has no upgrade header that could be removed.
            if any(name == b"upgrade" for name, _ in self.headers):
                self._parser_state = _change(self._parser_state, PARSER_REPEATING)
                return
        self._parser_state = _change(self._parser_state, PARSER_IN_BODY)
        self._head_bytes = 0
        self._body_bytes = 0
        self._bytes_after_head = 0
        self._let_lines_end_in_lf(False)
        super().on_headers_complete()
        if self.cycle is not None:
            self.cycle.transport = self._out  # type: ignore[assignment]

    def on_body(self, body: bytes) -> None:
        self._body_bytes += len(body)
        if self._body_bytes > self._server.body_bytes_max:
            self._cut(413)
        if self._life != LIFE_STOPPED:
            super().on_body(body)

    def on_message_complete(self) -> None:
        if self._parser_state == PARSER_REPEATING:
            return
        self._parser_state = _change(self._parser_state, PARSER_IDLE)
        self._head_bytes = 0
        self._body_bytes = 0
        self._bytes_after_head = 0
        self._let_lines_end_in_lf(True)
        super().on_message_complete()

    def _let_lines_end_in_lf(self, may: bool) -> None:
        """Allow bare LF in heads only: in a body, a proxy in front of us might read the chunks' limits differently."""
        self.parser.set_dangerous_leniencies(lenient_optional_cr_before_lf=may)

    def _should_upgrade(self) -> bool:
        return self.url.startswith(self._server.socket_prefixes) and super()._should_upgrade()

    # ---- responses

    def _start_asgi_task(self, cycle: RequestResponseCycle, app: Any) -> None:
        self._running = cycle
        super()._start_asgi_task(cycle, partial(self._answer, cycle))

    async def _answer(self, cycle: RequestResponseCycle, scope: Any, receive: Any, send: Any) -> None:
        """Run the application, with our own `send`."""
        writer = ResponseWriter(cycle, self._out, self._is_last_response)
        try:
            await run_charged(self._server.app, scope, receive, writer.send)
        except asyncio.CancelledError:
            if not self.transport.is_closing():  # Else the program ends, and uvicorn would log a traceback.
                raise

    def _is_last_response(self) -> bool:
        return self._server.is_draining and not self.pipeline

    def on_response_complete(self) -> None:
        self._running = None
        self._out.flush()
        if self.pipeline:
            super().on_response_complete()
        elif not self.transport.is_closing():
            self.flow.resume_reading()
            if not self._is_head_timed:
                self._wait_limit.set(KEEP_ALIVE_SECONDS, self._out.close)
        if self._life == LIFE_HALF_CLOSED and self.cycle.response_complete:
            self._out.close()

    # ---- closing

    def _cut(self, status: int) -> None:
        """Send an error response, unless one is already in progress, and close the connection."""
        if self._life == LIFE_STOPPED:
            return
        self._life = _change(self._life, LIFE_STOPPED)
        if self.cycle is None or self.cycle.response_complete or not self.cycle.response_started:
            self._out.write(_ERROR_RESPONSES[status])
        self._out.close()

    def _start_head_timer(self) -> None:
        self._is_head_timed = True
        self._wait_limit.set(HEAD_SECONDS_MAX, partial(self._cut, 408))

    def _stop_timers(self) -> None:
        self._is_head_timed = False
        self._wait_limit.clear()
