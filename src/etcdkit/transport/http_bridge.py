"""Passes HTTP/2 requests that are not gRPC to an ASGI application, such as curl's over TLS, where it selects h2.

    session > stream opened > HttpBridge > one task for the application > start_plain, write ..., finish

The same application serves HTTP/1.1 in `http1`; it sees ordinary ASGI here too. Without TLS such requests are refused,
as in etcd.

Rules
  * The limit on bodies is that of HTTP/1.1; a longer one gets status 413.
  * A response ends only after its request: an earlier end resets the stream, and curl 7.88 then drops the response. An
    error even begins only then, or curl would cut its body short, which HTTP/2 forbids. Meanwhile the rest of the body
    is discarded, within limits.
  * The application waits while the client does not read; the client's window closes while the application does not
    read.
  * An exception in the application is a bug here: status 500, and the loop's exception handler gets it.
"""

import asyncio
from collections.abc import Awaitable, Callable, MutableMapping
from contextlib import suppress
from typing import Any, Final
from urllib.parse import unquote_to_bytes

from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.flow.http import STATE_KEY, HttpFlow, run_charged
from etcdkit.transport.grpc.server import GrpcServer
from etcdkit.transport.http1.plain import BODY_BYTES_MAX, BODY_TOO_LARGE_TEXT, http_date
from etcdkit.transport.http2.server import Session, Stream

type Event = MutableMapping[str, Any]
type AsgiApp = Callable[
    [MutableMapping[str, Any], Callable[[], Awaitable[Event]], Callable[[Event], Awaitable[None]]], Awaitable[None]
]

# Header fields of an HTTP/1.1 connection, which HTTP/2 does not have. `date` is added here.
DROPPED_FIELDS: Final = frozenset({b"connection", b"keep-alive", b"transfer-encoding", b"upgrade", b"date"})
INTERNAL_ERROR: Final = 2
# A response waits so long for a client that sends no more of its body.
LINGER_SECONDS: Final = 1.0
# So much is discarded beyond the limit on bodies. After that, the window stays closed.
DISCARDED_BYTES_MAX: Final = 28 * 1024 * 1024


class BridgedGrpc:
    """A ProtocolServer for a mux: serves gRPC, and passes other HTTP/2 requests to an application."""

    def __init__(self, grpc: GrpcServer, bridge: HttpBridge) -> None:
        self._grpc = grpc
        self._bridge = bridge

    def connection(self) -> Session:
        session = self._grpc.connection()
        session.bridge = self._bridge.open
        return session

    def connection_count(self) -> int:
        return self._grpc.connection_count()


class HttpBridge:
    """Runs one application for the HTTP/2 requests of all connections."""

    def __init__(
        self,
        app: AsgiApp,
        *,
        loop: asyncio.AbstractEventLoop,
        body_bytes_max: int = BODY_BYTES_MAX,
        budget: Budget | None = None,
    ) -> None:
        self._budget = budget
        self._app = app
        self._body_bytes_max = body_bytes_max
        self._loop = loop
        self._tasks: set[asyncio.Task[None]] = set()  # Limited by the number of streams of the sessions.

    def open(self, call: Stream) -> _Exchange:
        """Begin a request; return the handler for its events."""
        exchange = _Exchange(call, self._body_bytes_max)
        task = self._loop.create_task(self._answer(call, exchange))
        exchange.task = task
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return exchange

    def close(self) -> None:
        """Cancel all requests in progress."""
        for task in sorted(self._tasks, key=id):
            task.cancel()

    async def _answer(self, call: Stream, exchange: _Exchange) -> None:
        try:
            scope = exchange.scope()
            if self._budget is not None:
                exchange.flow = scope["state"][STATE_KEY] = HttpFlow(
                    self._budget,
                    call.peer,
                    body_bytes_max=self._body_bytes_max,
                    find_send_position=lambda: call.progress if call.queued_bytes or call.closed else None,
                    abort=exchange.abort,
                )
            await run_charged(self._app, scope, exchange.receive, exchange.send)
        except asyncio.CancelledError:
            # A cancelled task keeps its traceback until it is awaited, and this one never is. The
            # frame of `asyncio.wait` in that traceback refers to the task, which makes a reference cycle.
            pass
        except Exception as error:
            exchange.fail()
            self._loop.call_exception_handler({"message": "an HTTP application failed", "exception": error})
        else:
            exchange.end()
        finally:
            exchange.flow = exchange.task = None  # reference cycles wait for the garbage collector, which runs rarely


class _Exchange:
    """One request and its answer. Implements `grpc.call.StreamHandler`."""

    def __init__(self, call: Stream, body_bytes_max: int) -> None:
        self._call = call
        self._body_bytes_max = body_bytes_max
        self._fields = call.headers()
        self._method = next((value for name, value in self._fields if name == b":method"), b"GET").decode("latin-1")
        self._body: list[bytes] = []  # Invariant: at most one window's worth, because reading pauses.
        self._body_bytes = 0
        self._has_ended = self._is_lost = self._is_started = self._is_finished = False
        self._is_uploading, self._is_discarding = True, False
        self._lingering: asyncio.TimerHandle | None = None  # from the end of the response to that of the request
        self._changed = asyncio.Event()
        self._drained = asyncio.Event()
        self.flow: HttpFlow | None = None
        self.task: asyncio.Task[None] | None = None

    def scope(self) -> Event:
        path, _, query = self._call.path.partition(b"?")
        headers = [(name, value) for name, value in self._fields if not name.startswith(b":")]
        headers += [(b"host", value) for name, value in self._fields if name == b":authority"]
        host, _, port = self._call.peer.rpartition(":")
        name = self._call.peer_common_name()
        return {
            "type": "http",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
            "http_version": "2",
            "method": self._method,
            "scheme": "https",
            "path": _unquote(path),
            "raw_path": path,
            "query_string": query,
            "root_path": "",
            "headers": headers,
            "client": (host, int(port)) if port.isdigit() else None,
            "server": None,
            "state": {"common_name": None if name is None else name.decode()},
        }

    # -- called by the session

    def on_message(self, message: bytes, /) -> None:
        self._body_bytes += len(message)
        if not self._is_discarding:
            self._body.append(message)
        if not self._is_discarding or self._is_endless():
            self._call.pause_reading()
        self._changed.set()

    def on_end(self) -> None:
        self._has_ended, self._is_uploading = True, False
        self._changed.set()
        self._stop_lingering()

    def on_close(self, error: int, /) -> None:
        self._is_lost = True
        self._stop_lingering()
        self._changed.set()
        self._drained.set()
        if error and self.task is not None:
            self.task.cancel()

    def on_drain(self) -> None:
        self._drained.set()

    # -- called by the application

    async def receive(self) -> Event:
        while not (self._body or self._has_ended or self._is_finished or self._is_lost):
            self._changed.clear()
            await self._changed.wait()
        if self._body and self._body_bytes > self._body_bytes_max:
            await self._wait_discarded()
            self._refuse(b"413", BODY_TOO_LARGE_TEXT)
        if self._body:
            body, self._body = b"".join(self._body), []
            self._call.resume_reading()
            return {"type": "http.request", "body": body, "more_body": True}
        if self._has_ended and not self._is_discarding and not self._is_finished and not self._is_lost:
            self._has_ended = False
            return {"type": "http.request", "body": b"", "more_body": False}
        while not (self._is_finished or self._is_lost):
            self._changed.clear()
            await self._changed.wait()
        return {"type": "http.disconnect"}

    async def send(self, event: Event) -> None:
        if self._is_finished or self._is_lost:
            return
        if event["type"] == "http.response.start":
            fields = [(bytes(name).lower(), bytes(value)) for name, value in event.get("headers", ())]
            kept = [field for field in fields if field[0] not in DROPPED_FIELDS]
            if event["status"] >= 300:
                await self._wait_discarded()
            self._start(str(event["status"]).encode(), kept)
            return
        body = bytes(event.get("body", b""))
        self._drained.clear()
        if body and self._method != "HEAD" and not self._call.write(body):
            await self._drained.wait()
        if not event.get("more_body", False):
            self.end()

    # -- the end

    def end(self) -> None:
        """The application has finished its response."""
        if self._is_finished or self._is_lost:
            return
        if not self._is_started:
            self.fail()
            return
        self._is_finished = True
        self._changed.set()
        if self._is_uploading:
            self._discard()
            self._lingering = asyncio.get_running_loop().call_later(LINGER_SECONDS, self._stop_lingering)
        else:
            self._call.finish()

    def _discard(self) -> None:
        self._is_discarding = True
        self._body.clear()
        self._call.resume_reading()

    def _is_endless(self) -> bool:
        return self._body_bytes > self._body_bytes_max + DISCARDED_BYTES_MAX

    async def _wait_discarded(self) -> None:
        """Drop the rest of the body. Return at its end, or at a limit."""
        self._discard()
        with suppress(TimeoutError):
            while self._is_uploading and not (self._is_lost or self._is_endless()):
                self._changed.clear()
                async with asyncio.timeout(LINGER_SECONDS):
                    await self._changed.wait()

    def _stop_lingering(self) -> None:
        lingering, self._lingering = self._lingering, None
        if lingering is not None:
            lingering.cancel()
            if not self._is_lost:
                self._call.finish()

    def abort(self) -> None:
        """Reset the stream, and end the application now: the reset cannot leave while the socket is full."""
        self._call.shed()
        self.on_close(INTERNAL_ERROR)

    def fail(self) -> None:
        """The application failed: send status 500, or reset a response that has begun."""
        if not self._is_finished:
            self._refuse(b"500")

    def _refuse(self, status: bytes, text: bytes = b"") -> None:
        if self._is_started:
            self._call.reset(INTERNAL_ERROR)
        elif not self._is_lost:
            self._start(status, [(b"content-length", b"%d" % len(text))])
            if text and self._method != "HEAD":
                self._call.write(text)
            self.end()

    def _start(self, status: bytes, fields: list[tuple[bytes, bytes]]) -> None:
        self._is_started = True
        self._call.may_stall = self.flow is not None and self.flow.may_stall
        self._call.start_plain(status, [*fields, (b"date", http_date())])


def _unquote(path: bytes) -> str:
    return unquote_to_bytes(path).decode("utf-8", "replace")
