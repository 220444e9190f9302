"""The connections of the asynchronous client, and its ways to wait. `pool` is its twin.

After a call has timed out or was cancelled, its connection is dropped unless it answers a ping within a second. It gets
five after a cancellation, or after a single timeout of less than a second, and then no extra ping is sent while other
calls are open. Other writes on a dropped connection have an unknown outcome.
"""

import asyncio
import os
import time
from collections.abc import AsyncGenerator, Collection
from contextlib import asynccontextmanager, suppress
from functools import partial
from math import inf
from typing import Final, Protocol
from weakref import WeakSet

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import errors
from etcdkit.client.rpc.dialing import ANSWER_SECONDS, Dialing
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.rpc.health import Health
from etcdkit.transport.grpc.aio_race import AsyncRace
from etcdkit.transport.grpc.channel import Channel, ClientStream
from etcdkit.transport.grpc.client_call import never_sent

# A server limits the streams of a connection (HAProxy: 100), and h2 visits all of them for each call. So the channel of
# the unary calls takes only a few watches and keep-alives, and only a share of that limit.
SHARED_STREAMS_MAX: Final = 32
SHARED_FRACTION: Final = 0.5
OVERFLOW_STREAMS_MAX: Final = 1000
# While overflow channels fail, it takes this share. The rest stays free for unary calls.
FALLBACK_FRACTION: Final = 0.9
# A stream that has this fallback waits so long for a new overflow channel.
OVERFLOW_DIAL_SECONDS: Final = 1.0
# Longer than pings need to find a silent connection.
OVERFLOW_AVOID_SECONDS: Final = 30.0
# How a caller leaves a call early.
CANCELLATION: Final = asyncio.CancelledError
# A cancelled call may have had no time at all. So a short pause of the member must not fail the other calls.
CANCELLED_ANSWER_SECONDS: Final = 5.0


class Closable(Protocol):
    def close(self) -> None: ...


class AsyncConnection:
    """One endpoint and its channel, with overflow channels for streams. `place`: its index in the client's list."""

    __slots__ = ("place", "endpoint", "channel", "is_over", "_new_channel", "_overflow", "_dials", "_avoided_until")

    def __init__(self, endpoint: Endpoint, dialing: Dialing, place: int = 0) -> None:
        self.place = place
        self.endpoint = endpoint
        self.is_over = False  # the client has ended it, so its failures say nothing about the member
        self._new_channel = partial(
            Channel,
            endpoint.address,
            connect_timeout=dialing.seconds_max,
            ssl_context=dialing.ssl_context(endpoint),
            server_hostname=dialing.server_name,
            keepalive=dialing.keepalive,
            response_bytes_max=dialing.response_bytes_max,
        )
        self.channel = self._new_channel()
        self._overflow: list[Channel] = []
        self._dials: dict[Channel, asyncio.Task[BaseException | None]] = {}
        self._avoided_until = 0.0  # until then, overflow channels are the last choice

    async def wait_stream_channel(self, until: float) -> Channel:
        """Return a connected channel with room for a stream, which must start at once. Raise EtcdError."""
        if not self.channel.is_connected:
            raise never_sent()
        if self.channel.has_room(SHARED_STREAMS_MAX, SHARED_FRACTION):
            return self.channel
        now = time.monotonic()
        if self._can_fall_back() and now >= self._avoided_until:
            try:
                return await self._wait_overflow(now + min(OVERFLOW_DIAL_SECONDS, (until - now) / 2))
            except EtcdError:
                self._avoided_until = time.monotonic() + OVERFLOW_AVOID_SECONDS
        return self.channel if self._can_fall_back() else await self._wait_overflow(until)

    def note_stream_fault(self, channel: Channel) -> None:
        """Avoid the overflow channels if one has failed, unless the first channel is no better."""
        self._avoided_until = 0.0 if channel is self.channel else time.monotonic() + OVERFLOW_AVOID_SECONDS

    def close(self) -> None:
        self.is_over = True
        for dial in self._dials.values():
            dial.cancel()
        for channel in (self.channel, *self._overflow):
            channel.close()

    def drop_if_idle(self) -> None:
        for channel in (self.channel, *self._overflow):
            channel.drop_if_idle()

    def doubt(self, *, is_cancelled: bool = False, is_brief: bool = False) -> None:
        """A call has ended without an answer: the server may hang, so it must answer a ping.

        `is_brief`: its timeout was below ANSWER_SECONDS. One such timeout says as little as a cancellation.
        """
        if is_cancelled or (is_brief and not self.channel.is_being_checked):
            self.channel.check_alive(CANCELLED_ANSWER_SECONDS, spares_calls=True)
        else:
            self.channel.check_alive(ANSWER_SECONDS)

    async def connect(self) -> None:
        """Connect unless connected; raises EtcdError with the text of Go's dialer."""
        if not self.channel.is_connected:
            self._avoided_until = 0.0
        try:
            await self.channel.connect()
        except EtcdError as error:
            raise self.dial_error(error.__cause__) from error

    def dial_error(self, cause: BaseException | None) -> EtcdError:
        return errors.dial_error(self.endpoint.shown, self.endpoint.network, cause)

    def _can_fall_back(self) -> bool:
        return self.channel.is_connected and self.channel.has_room(inf, FALLBACK_FRACTION)

    async def _wait_overflow(self, until: float) -> Channel:
        while self.channel.is_connected:
            for channel in self._overflow:
                if channel.is_connected and channel.has_room(OVERFLOW_STREAMS_MAX):
                    return channel
            if all(channel.is_connected for channel in self._overflow):
                self._overflow.append(self._new_channel())
            await self._wait_connected(next(each for each in self._overflow if not each.is_connected), until)
        raise never_sent()

    async def _wait_connected(self, channel: Channel, until: float) -> None:
        """The attempt outlasts a caller that fails over, so that a slow handshake completes, too."""
        dial = self._dials.get(channel)
        if dial is None or dial.done():
            dial = self._dials[channel] = asyncio.create_task(_try_connect(channel))
        await asyncio.wait({dial}, timeout=None if until == inf else until - time.monotonic())
        if dial.cancelled():
            raise never_sent()
        if not channel.is_connected:
            cause = dial.result() if dial.done() else TimeoutError()
            raise never_sent() if cause is None else self.dial_error(cause)


async def _try_connect(channel: Channel) -> BaseException | None:
    """Return why the channel could not connect."""
    try:
        await channel.connect()
    except EtcdError as error:
        return error.__cause__
    return None


class AsyncPool:
    """Belongs to one event loop, whose tasks share it. `close` ends it for good."""

    def __init__(self, health: Health, dialing: Dialing) -> None:
        self._health = health
        self._dialing = dialing
        self._connections: list[AsyncConnection | None] = [None] * len(health.endpoints)
        self._watchers: WeakSet[Closable] = WeakSet()
        self._finalizer: AsyncGenerator[None] | None = None
        self._waits: set[asyncio.Timeout] = set()
        self.is_over = False
        self.authenticating = asyncio.Lock()

    def find_ready(self, at: int, deadline: float | None = None) -> AsyncConnection | None:
        """Return the connection of a place if it is connected. Unlike its twin, this never waits."""
        connection = self._connections[at]
        return connection if connection is not None and connection.channel.is_connected else None

    async def dial(
        self, first: int, deadline: float | None, without: Collection[int] = ()
    ) -> AsyncConnection | EtcdError | None:
        """Try each endpoint once, side by side. Return the first that is connected, else the last failure, if any."""
        self.check_open()
        if self._finalizer is None:
            self._finalizer = _drop_with_loop(self._connections)
            await anext(self._finalizer)
        race = AsyncRace(self._connect, self._health.stagger_seconds(deadline))
        winner = error = None
        async with self._until_closed(None if deadline is None else deadline - time.monotonic()):
            winner = await race.run(self._connection(at) for at in self._health.order(first, without))
        self.check_open()
        for connection, cause in race.failures.items():
            error = cause if isinstance(cause, EtcdError) else connection.dial_error(cause)
            self._health.note_failure(connection.place, error)
        return winner or error

    async def pause(self, seconds: float, deadline: float | None = None) -> None:
        if deadline is not None:
            seconds = min(seconds, deadline - time.monotonic())
        if seconds > 0 and not self.is_over:
            async with self._until_closed(None):
                await asyncio.sleep(seconds)

    @staticmethod
    async def read(stream: ClientStream, seconds: float | None) -> bytes | None:
        """Return the next message of a stream. Raise TimeoutError if none comes in time."""
        async with asyncio.timeout(seconds):
            return await stream.read()

    def add_watcher(self, watcher: Closable) -> None:
        """The watch ends with `close`; otherwise its reader would connect again."""
        self._watchers.add(watcher)

    def check_open(self) -> None:
        """Raise EtcdError after `close`."""
        if self.is_over:
            raise errors.closed_error()

    def successor(self) -> AsyncPool:
        return AsyncPool(self._health, self._dialing)

    async def close(self) -> None:
        self.is_over = True
        for wait in self._waits:
            if not wait.expired():
                wait.reschedule(0)
        for watcher in list(self._watchers):
            watcher.close()
        for connection in self._connections:
            if connection is not None:
                connection.close()
        finalizer, self._finalizer = self._finalizer, None
        if finalizer is not None:
            await finalizer.aclose()

    @asynccontextmanager
    async def _until_closed(self, seconds: float | None) -> AsyncGenerator[None]:
        """End the block after that time, or at `close`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds) as wait:
                self._waits.add(wait)
                try:
                    yield
                finally:
                    self._waits.remove(wait)

    async def _connect(self, connection: AsyncConnection) -> None:
        self.check_open()
        await connection.connect()
        if self.is_over:
            connection.close()

    def _connection(self, at: int) -> AsyncConnection:
        connection = self._connections[at]
        if connection is None:
            connection = self._connections[at] = AsyncConnection(self._health.endpoints[at], self._dialing, at)
        return connection


async def _drop_with_loop(connections: list[AsyncConnection | None]) -> AsyncGenerator[None]:
    """Drop the connections of a client that was not closed. A loop has no hook for its end, but it closes the
    asynchronous generators that have started in it (`shutdown_asyncgens`), and those that are garbage."""
    pid = os.getpid()
    try:
        yield
    finally:
        for connection in connections:
            if connection is not None and pid == os.getpid():
                connection.drop_if_idle()
