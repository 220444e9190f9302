"""In-process calls: runs the gRPC server's methods without a socket.

    methods = LocalMethods(grpc_methods)
    answer = await methods.unary(b"/etcdserverpb.KV/Put", message, origin)
    with methods.open(b"/etcdserverpb.Watch/Watch", origin) as stream:
        await stream.send(message)
        while (answer := await stream.receive()) is not None: ...

A handler sees an ordinary `Call` with the metadata, address and certificate of the origin, which is the request from
outside. So permissions are checked as if that client had called the method itself.

Rules
  * The handler is looked up at the moment of the call, so `Interceptors` works here, too.
  * Leaving a stream (or cancelling `unary`) ends the call like a client's cancellation: `on_close` with 8.
  * Back-pressure works as on the network: above the high mark `write` returns False, and `on_drain` follows when
    everything has been received; while a handler does not read, `send` waits.
  * A caller that passes messages on to a client keeps them in an `Unread`, which charges them to the memory budget.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping
from typing import Final, Protocol

from etcdkit.api.v3.call_count import CallCount
from etcdkit.base.errors import CANCELED, OK, UNKNOWN, EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.state.mvcc.answer import Content, join, size_of
from etcdkit.transport.flow.budget import Accounts
from etcdkit.transport.flow.pool import Account, Claim
from etcdkit.transport.grpc.call import StreamHandler
from etcdkit.transport.grpc.refusals import unknown_method
from etcdkit.transport.http2.server import Method, StreamMethod, UnaryMethod

# How much a stream may queue until it is received; the same as a stream of the HTTP/2 server.
HIGH_MARK_BYTES: Final = 64 * 1024
# HTTP/2's error code for a call that the client has cancelled.
CANCELLED: Final = 8

type Methods = Mapping[bytes, UnaryMethod | StreamMethod]


class Origin(Protocol):
    """The request from outside that causes the call: a gRPC call, or an HTTP request."""

    @property
    def peer(self) -> str: ...

    @property
    def accounts(self) -> Accounts | None: ...

    def metadata(self, name: bytes) -> bytes | None: ...

    def peer_common_name(self) -> bytes | None: ...


class Unread(Protocol):
    """Keeps the messages of a stream in its place, in the form that the caller needs."""

    def add(self, message: Content, account: Account | None) -> None: ...

    def remove_oldest(self) -> None: ...


class WebOrigin:
    """The base of the origins that are HTTP requests."""

    def __init__(self, api: str, peer: str, common_name: str | None) -> None:
        self.api = api  # its name in the audit log
        self.peer = peer
        self.common_name = common_name  # of the client's certificate: it names the client, but is never its user
        self.accounts: Accounts | None = None
        self.is_socket_full: Callable[[], bool] | None = None  # None: not known

    def peer_common_name(self) -> bytes | None:
        """Return None: the gateway must not pass on a common name (CVE-2018-16886)."""
        return None


class LocalMethods:
    """All methods of a member, for calls in process."""

    def __init__(self, methods: Methods, *, are_counted: bool = False) -> None:
        """`are_counted`: the calls come from clients, and are counted in /metrics."""
        self._methods = methods
        self._are_counted = are_counted
        # For callers that refuse a request before its call: path, origin, result and error for the audit log.
        self.note_refusal: Callable[[bytes, WebOrigin, str, str], None] = lambda path, origin, result, error: None
        self._open_streams: dict[LocalStream, None] = {}
        self.unary_running = 0

    async def unary(self, path: bytes, message: bytes, origin: Origin) -> bytes:
        """Make one call and return the response message. Raise EtcdError."""
        return join(await self.unary_in_pieces(path, message, origin))

    async def unary_in_pieces(self, path: bytes, message: bytes, origin: Origin) -> Content:
        """Like `unary`, but a large response is not joined. The list of its pieces belongs to the caller."""
        method = self._find(path)
        if isinstance(method, StreamMethod):  # a method that must know when its client disconnects
            with self.open(path, origin) as stream:
                await stream.send(message)
                stream.end()
                return await stream.receive_only()
        call = LocalCall(path, origin, message)
        count = self._count(method, origin)
        count.received(message)
        self.unary_running += 1
        try:
            method.handler(call)
            answer = await call.answer
            count.sent(answer)
            count.ended(OK)
            return answer
        except EtcdError as error:
            count.ended(error.code)
            raise
        finally:
            self.unary_running -= 1
            count.ended(CANCELED)  # only if it has no other status yet
            call.closed = True
            call.release_response()
            del call  # its error refers to this frame

    def open(self, path: bytes, origin: Origin, unread: Unread | None = None) -> LocalStream:
        """Start a streaming call. Raise EtcdError."""
        method = self._find(path)
        if not isinstance(method, StreamMethod):
            raise InvariantError(f"{path!r} is no stream")
        count = self._count(method, origin)
        try:
            stream = LocalStream(method, path, origin, self._open_streams, count, unread)
        except EtcdError as error:
            count.ended(error.code)
            raise
        self._open_streams[stream] = None
        return stream

    def _count(self, method: Method, origin: Origin) -> CallCount:
        return CallCount(method, origin.metadata(b"client-api-version")) if self._are_counted else CallCount(None)

    def end_calls(self, code: int, text: str, only: Callable[[Origin], bool] | None = None) -> None:
        """End every open stream with a status, or `only` those of some origins."""
        for stream in list(self._open_streams):
            if only is None or only(stream.origin):
                stream.fail(code, text)

    def _find(self, path: bytes) -> UnaryMethod | StreamMethod:
        method = self._methods.get(path)
        if method is None:
            services = {known[1:].rpartition(b"/")[0].decode() for known in self._methods}
            code, text = unknown_method(path, services)
            raise EtcdError(text, code)
        return method


class LocalCall:
    """A unary call; also the base of a streaming call. Implements `Call`."""

    def __init__(self, path: bytes, origin: Origin, message: bytes = b"") -> None:
        self.path = path
        self.message = message
        self.user: object = None
        self.deadline: float | None = None
        self.closed = False
        self.answer: asyncio.Future[Content] = asyncio.get_running_loop().create_future()
        self.origin = origin
        self.accounts = origin.accounts
        self._response_claim: Claim | None = None

    @property
    def peer(self) -> str:
        return self.origin.peer

    @property
    def connection(self) -> object:
        return self

    def peer_common_name(self) -> bytes | None:
        return self.origin.peer_common_name()

    def metadata(self, name: bytes) -> bytes | None:
        # A lock or an election checks for a leader itself. If a step failed without one, its key would stay behind.
        if name == b"hasleader" and not isinstance(self.origin, WebOrigin):
            return None
        return self.origin.metadata(name)

    def respond(self, message: bytes | list[bytes]) -> None:
        if not (self.closed or self.answer.done()):
            self.answer.set_result(message if isinstance(message, bytes) else list(message))
            if self.accounts is not None:
                size = size_of(message)
                self._response_claim = self.accounts.for_response(size).take(size)

    def release_response(self) -> None:
        """The caller has the response, and counts it from now on."""
        if self._response_claim is not None:
            self._response_claim.release()

    def fail(self, code: int, text: str) -> None:
        if not (self.closed or self.answer.done()):
            self.answer.set_exception(EtcdError(text, code))

    def start(self) -> None:
        """Do nothing: there are no headers."""

    def write(self, message: bytes | list[bytes]) -> bool:
        raise InvariantError(f"{self.path!r} is no stream")

    def finish(self, code: int = 0, text: str = "") -> None:
        raise InvariantError(f"{self.path!r} is no stream")

    def pause_reading(self) -> None:
        """Do nothing: the request of a unary call is read already."""

    def resume_reading(self) -> None:
        """Do nothing: the request of a unary call is read already."""


class LocalStream(LocalCall):
    """A streaming call with both sides: a `Call` for the handler, send and receive for the caller.

    Invariant: `on_close` is called exactly once, and last.
    """

    def __init__(
        self,
        method: StreamMethod,
        path: bytes,
        origin: Origin,
        open_streams: dict[LocalStream, None],
        count: CallCount,
        unread: Unread | None,
    ) -> None:
        super().__init__(path, origin)
        self._count = count
        self._open_streams = open_streams
        self._unread = unread
        self._messages: deque[bytes] = deque()  # empty if `_unread` has them
        self._sizes: deque[int] = deque()
        self._held_bytes = 0
        self._account = None if self.accounts is None or method.may_stall else self.accounts.streams
        self._is_above_mark = False
        self._error: EtcdError | None = None
        self._is_over = False  # the handler has ended the call
        self.is_started = False  # the handler has sent its headers
        self._changed = asyncio.Event()
        self._readable = asyncio.Event()
        self._readable.set()
        self._handler: StreamHandler = method.handler(self)

    # -- methods for the caller

    async def send(self, message: bytes) -> None:
        """Pass one message to the handler once it reads. If the call is over, the message is dropped."""
        await self._readable.wait()
        if not self._is_over:
            self._count.received(message)
            self._handler.on_message(message)

    def end(self) -> None:
        """Tell the handler that no more messages follow."""
        if not self._is_over:
            self._handler.on_end()

    async def receive(self) -> bytes | None:
        """Return the next message, or None after the last. Raise the EtcdError that ended the call."""
        if not await self.wait_message():
            return None
        message = self._messages[0]
        self.remove_message()
        return message

    async def wait_message(self) -> bool:
        """Return True once a message is queued, or False after the last. Raise the EtcdError that ended the call."""
        while not self._sizes:
            if self._is_over:
                if self._error is not None:
                    raise EtcdError(self._error.text, self._error.code)  # a copy: its traceback refers to this object
                return False
            self._changed.clear()
            await self._changed.wait()
        return True

    def remove_message(self) -> None:
        """The caller is done with the oldest message."""
        if self._unread is None:
            self._messages.popleft()
        else:
            self._unread.remove_oldest()
        self._held_bytes -= self._sizes.popleft()
        if self._is_above_mark and not self._sizes:
            self._is_above_mark = False
            if not self._is_over:
                self._handler.on_drain()

    async def receive_only(self) -> bytes:
        """Return the only message of a unary call. Raise EtcdError."""
        message = await self.receive()
        if message is None:
            raise EtcdError("EOF", UNKNOWN)
        return message

    def cancel(self) -> None:
        """Cancel the call and tell the handler."""
        if not self.closed:
            self._open_streams.pop(self, None)
            was_over, self.closed, self._is_over = self._is_over, True, True
            self._count.ended(CANCELED)
            while self._sizes:
                self.remove_message()
            self._error = self._error or EtcdError("context canceled", CANCELED)
            self._wake()
            self._handler.on_close(0 if was_over else CANCELLED)
            del self._handler  # it refers to this object

    def __enter__(self) -> LocalStream:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.cancel()

    # -- methods for the handler

    def respond(self, message: bytes | list[bytes]) -> None:
        self.write(message)
        self.finish()

    def fail(self, code: int, text: str) -> None:
        self.finish(code, text)

    def start(self) -> None:
        self.is_started = True
        self._wake()

    def write(self, message: bytes | list[bytes]) -> bool:
        if self._is_over:
            return False
        self.is_started = True
        self._count.sent(message)
        if self._unread is None:
            self._messages.append(join(message))
        else:
            self._unread.add(message, self._account)
        self._sizes.append(size_of(message))
        self._held_bytes += self._sizes[-1]
        self._changed.set()
        if self._held_bytes > HIGH_MARK_BYTES:
            self._is_above_mark = True
            return False
        return True

    def finish(self, code: int = 0, text: str = "") -> None:
        if not self._is_over:
            self._is_over = True
            self._count.ended(code)
            self._error = EtcdError(text, code) if code else None
            self._wake()

    def pause_reading(self) -> None:
        self._readable.clear()

    def resume_reading(self) -> None:
        self._readable.set()

    def _wake(self) -> None:
        self._changed.set()
        if self._is_over:
            self._readable.set()
