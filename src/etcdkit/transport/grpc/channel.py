"""The asynchronous gRPC client: one connection, any number of calls.

    channel = Channel("127.0.0.1:2379")
    answer = await channel.unary(b"/etcdserverpb.KV/Range", request_bytes, timeout=5.0)
    stream = await channel.stream(b"/etcdserverpb.Watch/Watch")
    await stream.write(request_bytes)
    async for message in stream: ...

Rules
  * It connects with the first call, and again after the connection was lost or the server sent GOAWAY. Calls in flight
    when the connection is lost fail with UNAVAILABLE. No call is retried here: `client.core` decides that.
  * The addresses of a name are tried side by side (`aio_race`).
  * Deadlines are sent as grpc-timeout and also enforced here, at the endpoint's tick.
  * A cancelled task cancels its call (RST_STREAM).
  * With `keepalive`, the server is pinged while calls are open, and one that does not answer counts as lost.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.transport.grpc import client_call
from etcdkit.transport.grpc.aio_race import AsyncRace
from etcdkit.transport.grpc.client_call import Address, ClientHooks, Metadata
from etcdkit.transport.grpc.keepalive import HEALTH_PATH, drop_silent, ping_now
from etcdkit.transport.host_names import find_addresses
from etcdkit.transport.http2.client import load_implementation
from etcdkit.transport.http2.client_interface import Http2Endpoint, Http2Session, Http2Stream

if TYPE_CHECKING:
    import ssl

    from etcdkit.transport.grpc.keepalive import Keepalive

CONNECT_SECONDS_DEFAULT: Final = 5.0
# Messages that a stream queues for a slow reader before its window closes.
WAITING_MESSAGES_MAX: Final = 256
# The precision of `ClientCall.wait`. One timer serves all calls: one for each would cost a third of a call.
WAKE_SECONDS: Final = 0.05


class ClientCall:
    """One unary call in flight."""

    __slots__ = ("_channel", "_done", "future", "stream")

    stream: Http2Stream  # set by the channel

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._done = False
        self.future: asyncio.Future[None] | None = None

    async def wait(self, until: float | None = None) -> bool:
        """Wait for the end of the call, at most until that time; return whether it is over."""
        if self._done:
            return True
        self.future = asyncio.get_running_loop().create_future()
        if until is not None:
            self._channel.wake_at(self, until)
        try:
            await self.future
        except asyncio.CancelledError:
            self.cancel()
            raise
        finally:
            if until is not None:
                del self._channel.waking[self]
        return self._done

    def cancel(self) -> None:
        if not self._done:
            self.stream.reset()

    # ---- StreamHandler

    def on_message(self, message: bytes, /) -> None:
        pass

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        pass

    def on_close(self, error: int, /) -> None:
        self._done = True
        _resolve(self.future)


class ClientStream:
    """One streaming call. One task may read while another writes."""

    def __init__(self, channel: Channel) -> None:
        self.channel = channel
        self._loop = asyncio.get_running_loop()
        self._messages: deque[bytes] = deque()
        self._readable: asyncio.Future[None] | None = None
        self._drained: asyncio.Future[None] | None = None
        self._over = False
        self._call: Http2Stream | None = None

    def attach(self, call: Http2Stream) -> None:
        """Set the HTTP/2 stream of this call. Called once, by the channel."""
        self._call = call

    async def write(self, message: bytes) -> None:
        """Send a message; wait while the server's window is full."""
        call = self._running_call()
        if not call.write(message) and not self._over:
            self._drained = self._loop.create_future()
            await self._drained
        if self._over:
            raise client_call.failure(call) or EtcdError("the call is over", UNAVAILABLE)

    def finish_writing(self) -> None:
        """No more messages will be sent."""
        self._running_call().finish()

    async def read(self) -> bytes | None:
        """Return the next message, or None at a regular end; raises the EtcdError that ended the call."""
        while not self._messages:
            if self._over:
                error = client_call.failure(self._running_call())
                if error is not None:
                    raise error
                return None
            self._readable = self._loop.create_future()
            self._running_call().resume_reading()
            await self._readable
        message = self._messages.popleft()
        if not self._messages:
            self._running_call().resume_reading()
        return message

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while (message := await self.read()) is not None:
            yield message

    def pause(self) -> None:
        """Let the server wait until `read` needs more messages. So about one window of them is in memory."""
        self._running_call().pause_reading()

    def cancel(self) -> None:
        """End the call at once."""
        if not self._over:
            self._running_call().reset()

    def _running_call(self) -> Http2Stream:
        assert self._call is not None
        return self._call

    # ---- StreamHandler

    def on_message(self, message: bytes, /) -> None:
        self._messages.append(message)
        if len(self._messages) >= WAITING_MESSAGES_MAX:
            self._running_call().pause_reading()
        _resolve(self._readable)

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        _resolve(self._drained)

    def on_close(self, error: int, /) -> None:
        self._over = True
        _resolve(self._readable)
        _resolve(self._drained)


def _resolve(waiter: asyncio.Future[None] | None) -> None:
    if waiter is not None and not waiter.done():
        waiter.set_result(None)


class _Opening(asyncio.Protocol):
    """A new connection until the server's first bytes: only they prove that an HTTP/2 server answers."""

    def __init__(self, session: Http2Session, loop: asyncio.AbstractEventLoop) -> None:
        self._session = session
        self._transport: Any = None
        self._decided: asyncio.Future[None] = loop.create_future()
        self._error: Exception | None = None

    async def wait_session(self) -> Http2Session:
        """Return the session. Raise OSError if the connection ends before the first bytes."""
        try:
            await self._decided
        except asyncio.CancelledError:
            self._session.abort("no answer from the server in time")
            raise
        if self._error is not None:
            raise self._error
        return self._session

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        self._session.connection_made(transport)

    def data_received(self, data: bytes) -> None:
        assert self._transport is not None
        self._transport.set_protocol(self._session)
        self._session.data_received(data)
        _resolve(self._decided)

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        self._session.connection_lost(exc)
        self._error = exc or ConnectionError("EOF")
        _resolve(self._decided)


class Channel:
    """Calls to one server over one connection, from one event loop."""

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
        self._keepalive_timer: asyncio.TimerHandle | None = None
        self._ssl_context = ssl_context
        self._server_hostname = server_hostname or self.address.server_name
        self._response_bytes_max = response_bytes_max or client_call.ANSWER_BYTES_MAX
        self._connecting = asyncio.Lock()
        self._new_endpoint, self._new_session = load_implementation()
        self._endpoint: Http2Endpoint | None = None
        self._session: Http2Session | None = None
        self.waking: dict[ClientCall, float] = {}  # calls that wait until a certain time
        self._has_wake_timer = False
        self._checks: dict[tuple[Http2Session, float], Http2Stream | None] = {}  # of `check_alive`, with its call

    @property
    def is_connected(self) -> bool:
        return self._session is not None and self._session.alive and not self._session.draining

    @property
    def is_being_checked(self) -> bool:
        return any(session is self._session for session, _ in self._checks)

    async def connect(self, deadline: float | None = None) -> Http2Session:
        """Connect now, unless connected (otherwise the first call does). Raises EtcdError with code UNAVAILABLE."""
        if self._session is not None and self.is_connected:
            return self._session
        try:
            async with asyncio.timeout(None if deadline is None else deadline - monotonic()), self._connecting:
                if self._session is None or not self.is_connected:
                    async with asyncio.timeout(self._connect_timeout):
                        self._session = await self._open_session()
        except (OSError, UnicodeError) as error:  # UnicodeError: an invalid host name, such as a..b
            raise client_call.unavailable(self.address, error) from error
        if self._keepalive_timer is None:
            self._check_keepalive()
        return self._session

    def has_room(self, streams_max: float, share: float = 1.0) -> bool:
        """Return whether one more stream stays within `streams_max`, and within that share of the server's limit."""
        assert self._session is not None
        return self._session.open_streams + 1 <= min(streams_max, share * max(self._session.peer_streams_max, 1))

    async def unary(self, path: bytes, message: bytes, timeout: float | None = None, metadata: Metadata = ()) -> bytes:
        """Make one call and return the response message. `timeout` in seconds; raises EtcdError."""
        deadline = None if timeout is None else monotonic() + timeout
        call = ClientCall(self)
        call.stream = await self._request(path, metadata, call, message, deadline)
        await call.wait()
        return client_call.unary_result(call.stream)

    async def begin(self, path: bytes, message: bytes, deadline: float | None, metadata: Metadata) -> ClientCall:
        """Start a unary call; the caller must wait for it, or cancel it."""
        call = ClientCall(self)
        call.stream = await self._request(path, metadata, call, message, deadline)
        return call

    async def stream(self, path: bytes, metadata: Metadata = ()) -> ClientStream:
        """Start a streaming call."""
        stream = ClientStream(self)
        stream.attach(await self._request(path, metadata, stream))
        return stream

    def wake_at(self, call: ClientCall, until: float) -> None:
        """End the call's wait at that time."""
        self.waking[call] = until
        if not self._has_wake_timer:
            self._wake()

    def check_alive(self, seconds: float, *, spares_calls: bool = False) -> None:
        """Ping the server, if connected; close the connection if nothing comes back in time.

        With `spares_calls`, a connection with open calls gets no extra ping. Their timeouts and the keepalive decide.
        """
        session = self._session
        if session is None or not session.alive or (session, seconds) in self._checks:
            return
        health = None
        session.flush()  # a cancelled call is open until its reset is sent
        if not (spares_calls and session.open_streams):
            with suppress(ConnectionError):  # it takes no new calls
                health = session.request(HEALTH_PATH, (), ClientCall(self), b"", monotonic() + seconds)
            ping_now(session.endpoint)
            session.flush()
        self._checks[session, seconds] = health
        # Two timers: if the loop was blocked, it reads the answer between them.
        loop = asyncio.get_running_loop()
        loop.call_later(seconds, lambda: loop.call_later(WAKE_SECONDS, self._end_check, session, seconds))

    def _end_check(self, session: Http2Session, seconds: float) -> None:
        del self._checks[session, seconds]
        drop_silent(session.endpoint, seconds)

    def close(self) -> None:
        """Close the connection; calls in flight fail with UNAVAILABLE."""
        self._session = None
        for session in self._endpoint.sessions() if self._endpoint is not None else ():
            session.flush()
            if self._ssl_context is None and not session.transport.get_write_buffer_size():
                session.close()
            else:  # An orderly end would wait for the server, and the socket would leak if the loop ends first.
                session.abort("the client was closed")

    def drop_if_idle(self) -> None:
        """Drop the connection unless calls are open. It needs no answer, for which a loop that ends has no time."""
        for (session, _), health in self._checks.items():
            if health is not None:
                health.reset()
                session.flush()
        if self._session is not None and not self._session.open_streams:
            self._session.abort("the event loop ends")

    async def _request(
        self,
        path: bytes,
        metadata: Metadata,
        handler: ClientCall | ClientStream,
        message: bytes | None = None,
        deadline: float | None = None,
    ) -> Http2Stream:
        while True:
            session = self._session
            if session is None or not session.alive or session.draining:
                session = await self.connect(deadline)
                if not self.is_connected:
                    raise client_call.never_sent()
            fields = metadata if deadline is None else client_call.with_timeout(metadata, deadline - monotonic())
            try:
                return session.request(path, fields, handler, message, deadline or 0.0)
            except ConnectionError:
                # It has used up its stream ids. Its calls go on, and it closes after the last one.
                session.goaway()

    def _wake(self) -> None:
        now = monotonic()
        for call, until in self.waking.items():
            if until <= now:
                _resolve(call.future)
        self._has_wake_timer = bool(self.waking)
        if self._has_wake_timer:
            asyncio.get_running_loop().call_later(WAKE_SECONDS, self._wake)

    async def _open_session(self) -> Http2Session:
        """Return a session with the first address that answers. Raise OSError, UnicodeError."""
        hosts = [""] if self.address.unix_path else await find_addresses(self.address.host)
        if len(hosts) == 1:
            return await self._open_at(hosts[0])
        opened: list[Http2Session] = []

        async def attempt(host: str) -> None:
            opened.append(await self._open_at(host))

        race = AsyncRace(attempt)
        try:
            if await race.run(hosts) is None:
                raise race.failures[hosts[-1]]
            return opened.pop(0)
        finally:
            for session in opened:
                session.abort("another address has answered first")

    async def _open_at(self, host: str) -> Http2Session:
        loop = asyncio.get_running_loop()
        if self._endpoint is None:
            self._endpoint = self._new_endpoint(
                loop,
                hooks=ClientHooks(self._keepalive),
                base_headers=client_call.base_headers(self.address, tls=self._ssl_context is not None),
                message_bytes_max=self._response_bytes_max,
                stream_window_bytes=client_call.STREAM_WINDOW_BYTES,
                connection_window_bytes=client_call.CONNECTION_WINDOW_BYTES,
            )
        make = partial(_Opening, self._new_session(self._endpoint), loop)
        if self.address.unix_path:
            connect: partial[Any] = partial(loop.create_unix_connection, path=self.address.unix_path)
        else:
            connect = partial(loop.create_connection, host=host, port=self.address.port)
        opening: _Opening
        if self._ssl_context is None:
            _, opening = await connect(make)
        else:
            from etcdkit.transport.dial.aio_handshake import handshake  # it loads our X.509 reader

            opening = await handshake(connect, make, self._ssl_context, self._server_hostname, ["h2"])
        return await opening.wait_session()

    def _check_keepalive(self) -> None:
        """Check the connection now, and again and again while there is one."""
        self._keepalive_timer = None
        if self._keepalive is None or self._endpoint is None or not self._endpoint.sessions():
            return
        self._keepalive.check(self._endpoint)
        loop = asyncio.get_running_loop()
        self._keepalive_timer = loop.call_later(self._keepalive.check_seconds, self._check_keepalive)
