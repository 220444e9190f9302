"""A gRPC client on a blocking socket, for command line tools: it starts fast, without an event loop.

    channel = BlockingChannel("127.0.0.1:2379")
    answer = channel.unary(b"/etcdserverpb.KV/Range", request_bytes, timeout=5.0)
    with channel.stream(b"/etcdserverpb.Watch/Watch") as stream:
        stream.write(request_bytes)
        while (message := stream.read()) is not None: ...

Rules
  * Only one thread may use a channel; others may `interrupt` it.
  * It may have any number of streams and unary calls open: the call that waits reads the socket for all of them, and
    messages for the others queue in their streams (a full stream closes its window).
  * It connects with the first call, and again after the connection was lost; calls in flight then fail with
    UNAVAILABLE. After a GOAWAY they go on, until a new call replaces the connection. No call is retried here.
  * A call's deadline also limits connecting and sending. If it passes while sending, the connection is closed.
  * The addresses of a name are tried side by side (`race`).
  * With `keepalive`, a call that waits pings the server, and a server that does not answer counts as lost.
  * A connection belongs to the process that made it. For a forked child it is lost (`base.host.forks`).
  * Must not import asyncio, uvloop or anything that does.
"""

import _socket
import socket
import sys
import weakref
from collections import deque
from collections.abc import Generator, Iterator
from contextlib import suppress
from math import inf
from os import getpid
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.base.host import socket_options
from etcdkit.base.host.forks import fork_lock, keep_private, park_if_inherited
from etcdkit.base.host.timeouts import WAIT_SECONDS_MAX, system_timeout
from etcdkit.transport.dial.steps import Wait, when_ready
from etcdkit.transport.grpc import client_call, dial
from etcdkit.transport.grpc.client_call import Address, ClientHooks, Metadata
from etcdkit.transport.grpc.keepalive import HEALTH_PATH
from etcdkit.transport.grpc.race import Attempt, Race, Steps
from etcdkit.transport.http2.client import load_implementation

if TYPE_CHECKING:
    import ssl
    from types import TracebackType

    from etcdkit.transport.grpc.keepalive import Keepalive
    from etcdkit.transport.http2.client_interface import Http2Session, Http2Stream

CONNECT_SECONDS_DEFAULT: Final = 5.0
# The most that one recv returns; this much of an answer is in memory twice.
RECEIVE_BYTES: Final = 256 * 1024
# Messages that a stream queues before its window closes, if the caller reads them slowly.
WAITING_MESSAGES_MAX: Final = 64
# On Windows, neither Ctrl-C nor `interrupt` is certain to wake a thread in recv.
RECEIVE_SECONDS_MAX: Final = 0.2 if sys.platform == "win32" else WAIT_SECONDS_MAX
# The timeout of a read after its deadline. Zero would make the socket non-blocking.
LATE_READ_SECONDS: Final = 0.001


class _DeadlinePassed(Exception):
    """The caller's deadline passed while the channel waited for the server."""


class _SocketTransport:
    """The few methods of an asyncio transport that Http2Session calls, on a blocking socket."""

    def __init__(self, sock: socket.socket) -> None:
        self._sock = sock
        self.closed = False
        # Of the latest request. After it, and while connecting, a write succeeds only if it need not wait.
        self.deadline: float | None = 0.0

    def write(self, data: bytes) -> None:
        # Not `sendall`: with TLS, its timeout starts again for each record.
        rest: bytes | memoryview = data
        while not self.closed:
            self._sock.settimeout(None if self.deadline is None else system_timeout(self.deadline - monotonic()))
            sent = self._sock.send(rest)
            if sent == len(rest):
                return
            rest = memoryview(rest)[sent:]

    def close(self) -> None:
        self.closed = True

    abort = close

    def get_extra_info(self, name: str) -> Any:
        return self._sock.getpeername() if name == "peername" else None


class BlockingCall:
    """One unary call in flight."""

    __slots__ = ("_channel", "_deadline", "_done", "stream")

    def __init__(
        self, channel: BlockingChannel, path: bytes, message: bytes, deadline: float | None, metadata: Metadata
    ) -> None:
        self._channel = channel
        self._deadline = deadline
        self._done = False
        self.stream = channel.request(path, metadata, self, message, deadline)

    def wait(self, until: float | None = None) -> bool:
        """Wait for the end of the call, at most until that time; return whether it is over."""
        if until is None or (self._deadline is not None and self._deadline < until):
            until = self._deadline
        try:
            while not self._done:
                self._channel.wait_input(until)
        except TimeoutError:
            self._channel.expire()
        except BaseException:
            self.cancel()
            raise
        return self._done

    def cancel(self) -> None:
        if not self._done:
            self.stream.reset()
            self._channel.push()

    # ---- StreamHandler

    def on_message(self, message: bytes, /) -> None:
        pass

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        pass

    def on_close(self, error: int, /) -> None:
        self._done = True


class BlockingStream:
    """One streaming call. `read` returns None after the last message, or raises the EtcdError that ended the call."""

    def __init__(self, channel: BlockingChannel) -> None:
        self.channel = channel
        self._messages: deque[bytes] = deque()
        self._above_mark = False
        self._over = False
        self._call: Http2Stream | None = None

    def attach(self, call: Http2Stream) -> None:
        """Set the HTTP/2 stream of this call. Called once, by the channel."""
        self._call = call

    def write(self, message: bytes) -> None:
        """Send a message; wait while the server's window is full."""
        call = self._running_call()
        call.session.transport.deadline = None
        self._above_mark = not call.write(message)
        self.channel.push()
        while self._above_mark and not self._over:
            self.channel.wait_input(None)
        if self._over:
            raise client_call.failure(call) or EtcdError("the call is over", UNAVAILABLE)

    def finish_writing(self) -> None:
        """No more messages will be sent."""
        self._running_call().finish()
        self.channel.push()

    def read(self, timeout: float | None = None) -> bytes | None:
        """Return the next message, or None at a regular end. Raises TimeoutError if none comes in time (seconds)."""
        deadline = None if timeout is None else monotonic() + timeout
        must_read = timeout is not None and timeout > 0
        call = self._running_call()
        while not self._messages:
            if self._over:
                error = client_call.failure(call)
                if error is not None:
                    raise error
                return None
            self.channel.wait_input(deadline, must_read=must_read)
            must_read = False
        message = self._messages.popleft()
        if not self._messages:
            call.resume_reading()
            self.channel.push()
        return message

    def cancel(self) -> None:
        """End the call at once; messages not yet read are dropped."""
        if self._call is not None and not self._over:
            self._call.reset()
            self.channel.push()
            self._over = True

    def __enter__(self) -> BlockingStream:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.cancel()

    def _running_call(self) -> Http2Stream:
        assert self._call is not None
        return self._call

    # ---- StreamHandler

    def on_message(self, message: bytes, /) -> None:
        self._messages.append(message)
        if len(self._messages) >= WAITING_MESSAGES_MAX:
            self._running_call().pause_reading()

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        self._above_mark = False

    def on_close(self, error: int, /) -> None:
        self._over = True


class BlockingChannel:
    """Calls to one server over one connection."""

    def __init__(
        self,
        address: str,
        *,
        connect_timeout: float = CONNECT_SECONDS_DEFAULT,
        ssl_context: ssl.SSLContext | None = None,
        server_hostname: str | None = None,
        keepalive: Keepalive | None = None,
        response_bytes_max: int | None = None,
    ) -> None:
        self.address = Address(address)
        self._connect_timeout = connect_timeout
        self._keepalive = keepalive
        self._ssl_context = ssl_context
        self._server_hostname = server_hostname or self.address.server_name
        new_endpoint, self._new_session = load_implementation()
        self._endpoint = new_endpoint(
            None,
            hooks=ClientHooks(keepalive),
            base_headers=client_call.base_headers(self.address, tls=ssl_context is not None),
            message_bytes_max=response_bytes_max or client_call.ANSWER_BYTES_MAX,
            stream_window_bytes=client_call.STREAM_WINDOW_BYTES,
            connection_window_bytes=client_call.CONNECTION_WINDOW_BYTES,
        )
        self._sock: socket.socket | None = None
        self._interrupted_sock: socket.socket | None = None
        self._session: Http2Session | None = None
        self._finalizer: weakref.finalize[[], BlockingChannel] | None = None
        self._pid = 0  # of the process that has connected

    @property
    def is_connected(self) -> bool:
        return self._session is not None and self._session.alive and not self._session.draining

    def connect(self, timeout: float | None = None) -> None:
        """Connect now (otherwise the first call does), within `timeout` seconds or the channel's own, if that is less.

        Raises EtcdError with code UNAVAILABLE.
        """
        if self.is_connected:
            return
        race: Race[BlockingChannel] = Race(min(timeout or self._connect_timeout, self._connect_timeout))
        if race.run((self, attempt) for attempt in self.attempts(waits_for_server=False)) is None:
            raise client_call.unavailable(self.address, race.failures[self]) from race.failures[self]

    def attempts(self, *, waits_for_server: bool) -> Iterator[Attempt]:
        """Yield what a `Race` runs to try each address. The attempt that wins leaves the channel connected.

        `waits_for_server`: only the server's first bytes count, which prove that an HTTP/2 server answers.
        """
        if self.is_connected:
            yield dial.succeeded()
            return
        self.close()
        yield self._look_up(waits_for_server=waits_for_server)

    def unary(self, path: bytes, message: bytes, timeout: float | None = None, metadata: Metadata = ()) -> bytes:
        """Make one call and return the response. `timeout` in seconds covers the whole call; raises EtcdError."""
        deadline = None if timeout is None else monotonic() + timeout
        call = BlockingCall(self, path, message, deadline, metadata)
        call.wait()
        return client_call.unary_result(call.stream)

    def begin(self, path: bytes, message: bytes, deadline: float | None, metadata: Metadata) -> BlockingCall:
        """Start a unary call; the caller must wait for it, or cancel it."""
        return BlockingCall(self, path, message, deadline, metadata)

    def stream(self, path: bytes, metadata: Metadata = ()) -> BlockingStream:
        """Start a streaming call."""
        stream = BlockingStream(self)
        stream.attach(self.request(path, metadata, stream))
        self.push()
        return stream

    def check_alive(self, seconds: float) -> None:
        """Ping the server, if connected; close the connection if nothing comes back in time."""
        if self._session is not None:
            with suppress(ConnectionError):  # it takes no new calls
                self._session.request(HEALTH_PATH, (), BlockingStream(self), b"", monotonic() + seconds)
            self._session.ping()
            try:
                self.wait_input(monotonic() + seconds)
            except TimeoutError:
                self.close()

    def close(self) -> None:
        """Close the connection; calls in flight fail with UNAVAILABLE."""
        session, self._session = self._session, None
        sock, self._sock = self._sock, None
        if session is not None:
            session.connection_lost(None)
        if sock is not None:
            sock.close()

    def close_when_collected(self) -> None:
        """Avoid a ResourceWarning if this connection is garbage collected while it is open."""
        sock = self._sock
        if sock is not None and not sys.is_finalizing():
            if self._finalizer is not None:
                self._finalizer.detach()
            self._finalizer = weakref.finalize(self, sock.close)
            self._finalizer.atexit = False

    def interrupt(self) -> None:
        """End the connection under the thread that uses it, which wakes up and closes it. Any thread may call this."""
        sock = self._interrupted_sock = self._sock
        if sock is not None and self._pid == getpid():
            self.close_when_collected()  # an idle thread may never close it
            try:
                # A TLS socket's own method would also change what the other thread is using. The sockets of eventlet
                # and gevent are no sockets of the system, but wrap one.
                if isinstance(sock, _socket.socket):
                    _socket.socket.shutdown(sock, socket.SHUT_RDWR)
                else:
                    sock.shutdown(socket.SHUT_RDWR)
            except OSError:
                return  # it has ended by itself

    def __enter__(self) -> BlockingChannel:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    # ---- used by the calls

    def request(
        self,
        path: bytes,
        metadata: Metadata,
        handler: BlockingCall | BlockingStream,
        message: bytes | None = None,
        deadline: float | None = None,
    ) -> Http2Stream:
        """Start a call, on a new connection if this one has used up its stream ids."""
        if self._pid != getpid():
            self._close_broken()
        while True:
            if not self.is_connected:
                self.connect(None if deadline is None else deadline - monotonic())
            assert self._session is not None
            self._session.transport.deadline = deadline
            fields = metadata if deadline is None else client_call.with_timeout(metadata, deadline - monotonic())
            try:
                return self._session.request(path, fields, handler, message, deadline or 0.0)
            except ConnectionError:
                self.close()

    def expire(self) -> None:
        """End the calls whose deadline has passed."""
        self._endpoint.expire(monotonic())
        self.push()

    def push(self) -> None:
        """Send queued data and dispatch pending events. Each read begins with this, too."""
        if self._pid != getpid():
            self.close()
        try:
            self._endpoint.flush()
        except OSError:
            self._close_broken()
        except BaseException:
            # From a signal handler, such as Ctrl-C. Half a frame may be sent: the next bytes would become its rest.
            self.close()
            raise

    def wait_input(self, deadline: float | None, *, must_read: bool = False) -> None:
        """Read the socket once and dispatch. Raises TimeoutError at the deadline; a lost connection ends all calls.

        `must_read`: read even after the deadline. A short one can pass while the thread waits for the CPU.
        """
        self.push()
        if self._sock is None or self._session is None:
            return
        try:
            data = self._receive(self._sock, self._session, deadline, must_read=must_read)
            if data:
                self._session.data_received(data)
            if not data or not self._session.alive:
                self.close()
        except _DeadlinePassed:
            raise TimeoutError from None
        except OSError:
            self._close_broken()
        except BaseException:
            self.close()  # as in `push`: bytes may have been read, and not dispatched
            raise

    def _close_broken(self) -> None:
        park_if_inherited()
        self._endpoint.expire(monotonic())  # a call that ran out of time while sending reports its deadline
        self.close()

    def _receive(self, sock: socket.socket, session: Http2Session, deadline: float | None, *, must_read: bool) -> bytes:
        """Return the next bytes, or nothing if the connection is over. Raise _DeadlinePassed, or the socket's error."""
        keepalive = self._keepalive
        while session.alive and sock is not self._interrupted_sock:
            seconds = inf if deadline is None else deadline - monotonic()
            if must_read:
                seconds = max(seconds, LATE_READ_SECONDS)
                must_read = False
            if seconds <= 0:
                raise _DeadlinePassed
            seconds = min(seconds, RECEIVE_SECONDS_MAX, inf if keepalive is None else keepalive.check_seconds)
            sock.settimeout(seconds)
            try:
                return sock.recv(RECEIVE_BYTES)
            except TimeoutError as error:
                if error.errno is not None:  # The kernel's ETIMEDOUT, not the limit set above.
                    raise
            finally:
                park_if_inherited()
            if keepalive is not None:
                keepalive.check(self._endpoint)
                self._endpoint.flush()
        return b""

    def _look_up(self, *, waits_for_server: bool) -> Attempt:
        places = yield from dial.resolve(self.address)
        return [self._attempt(*each, waits_for_server=waits_for_server) for each in places]

    def _open_socket(self, family: int, place: Any) -> Generator[Wait, None, socket.socket]:
        sock = socket.socket(family, socket.SOCK_STREAM)
        try:
            keep_private(sock)
            yield from dial.connect(sock, place)
            if self._keepalive is not None and not self.address.unix_path:
                # As in grpc-go. No ping is sent while a large request blocks on a server that does not read.
                milliseconds = int(min(self._keepalive.timeout_seconds * 1000, 2**31 - 1))
                socket_options.set_user_timeout(sock, milliseconds)
        except BaseException:
            sock.close()
            raise
        return sock

    def _attempt(self, family: int, place: Any, *, waits_for_server: bool) -> Steps:
        if self._ssl_context is None:
            sock = yield from self._open_socket(family, place)
        else:
            from etcdkit.transport.dial.handshake import handshake  # it loads ssl

            sock = yield from handshake(
                lambda: self._open_socket(family, place), self._ssl_context, self._server_hostname, ["h2"]
            )
        session = self._new_session(self._endpoint)
        try:
            # A server that requires a client certificate may close the connection only now.
            session.connection_made(_SocketTransport(sock))
            if waits_for_server:
                yield from _read_preface(sock, session)
            sock.setblocking(True)  # eventlet's TLS socket would stay non-blocking after `settimeout`
            self._pid, self._sock, self._session = getpid(), sock, session
        except BaseException:
            session.connection_lost(None)
            sock.close()
            raise


def _read_preface(sock: socket.socket, session: Http2Session) -> Steps:
    """Give the server's first bytes to the session. Raise NoPreface."""

    def receive() -> bytes:
        with fork_lock():  # the session tickets of a TLS handshake come with these bytes
            return sock.recv(RECEIVE_BYTES)

    try:
        data = yield from when_ready(sock, receive)
        if data:
            session.data_received(data)
    except OSError as error:
        raise dial.NoPreface from error
    if not data or not session.alive or session.draining:
        raise dial.NoPreface
