"""The connections of the synchronous client, one for each endpoint, and its ways to wait. `aio_pool` is its twin."""

import time
from collections.abc import Collection, Iterator
from contextlib import nullcontext
from math import inf
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.host.forks import park_if_inherited
from etcdkit.client.rpc import errors
from etcdkit.client.rpc.dialing import ANSWER_SECONDS, Dialing
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.rpc.health import Health
from etcdkit.transport.grpc.blocking import BlockingChannel, BlockingStream
from etcdkit.transport.grpc.dial import NoPreface
from etcdkit.transport.grpc.race import Attempt, Race

# A connection that was idle for so long is checked before it is used. The check takes about a millisecond.
IDLE_SECONDS: Final = 0.05
# One from an ended thread must answer a ping after so long: a firewall, or a host that restarts, drops it silently.
PING_AFTER_SECONDS: Final = 1.0
LOOK_SECONDS: Final = 0.001
LOOKS_MAX: Final = 8  # unread frames may lie before the end of the connection
# How soon a client that pauses notices `interrupt`.
NOTICE_SECONDS: Final = 0.2
# How a caller leaves a call early: a signal handler may raise anything.
CANCELLATION: Final = BaseException


class Connection:
    """One endpoint and its channel. `place`: where it stands in the client's list."""

    __slots__ = ("place", "endpoint", "channel", "is_over", "is_passed_on", "needs_ping", "_is_doubtful", "_used_at")

    def __init__(self, endpoint: Endpoint, dialing: Dialing, place: int = 0) -> None:
        self.place = place
        self.endpoint = endpoint
        self.is_over = False  # the client has ended it, so its failures say nothing about the member
        self.is_passed_on = False  # from another thread, and not checked since
        self.needs_ping = False  # before a write: it is from another thread, and has answered no ping since
        self._is_doubtful = False
        self._used_at = time.monotonic()
        self.channel = BlockingChannel(
            endpoint.address,
            connect_timeout=dialing.seconds_max,
            ssl_context=dialing.ssl_context(endpoint),
            server_hostname=dialing.server_name,
            keepalive=dialing.keepalive,
            response_bytes_max=dialing.response_bytes_max,
        )

    def doubt(self, *, is_cancelled: bool = False, is_brief: bool = False) -> None:
        """A call has ended without an answer: the server may hang, so it must answer a ping before the next call."""
        self._is_doubtful = True

    def is_ready(self, deadline: float | None = None) -> bool:
        """Return whether it is connected, as far as can be known."""
        if self.is_passed_on:
            self._notice_loss()  # first, so that old bytes do not count as the answer to the ping
            self._is_doubtful |= time.monotonic() - self._used_at > PING_AFTER_SECONDS
            self.is_passed_on, self._used_at = False, time.monotonic()
        if self._is_doubtful:
            self._is_doubtful = self.needs_ping = False
            left = inf if deadline is None else deadline - time.monotonic()
            self.channel.check_alive(min(ANSWER_SECONDS, left / 2))  # the rest is for another connection
        now = time.monotonic()
        if now - self._used_at > IDLE_SECONDS:
            self._notice_loss()
        self._used_at = now
        return self.channel.is_connected

    def is_ready_for_write(self, deadline: float | None) -> bool:
        """Return whether a ready connection may get a write. If its member hangs, the write could not be repeated.

        A new connection has the member's greeting as proof. One of an ended thread must answer a ping instead.
        """
        if not self.needs_ping:
            return True
        self.doubt()
        return self.is_ready(deadline)

    def attempts(self, deadline: float | None) -> Iterator[Attempt]:
        """Yield the attempts to connect. They wait for the server's first bytes: without these, a call that is lost
        with the connection could have been executed, and could not be repeated."""
        self.is_ready(deadline)
        yield from self.channel.attempts(waits_for_server=True)

    def dial_error(self, cause: Exception) -> EtcdError:
        """Return the error of a failed attempt, with the text of Go's dialer."""
        if isinstance(cause, NoPreface):
            return errors.preface_error(cause.__cause__, self.endpoint.shown)
        return errors.dial_error(self.endpoint.shown, self.endpoint.network, cause)

    def _notice_loss(self) -> None:
        """Read what has arrived while the client was idle: only a read shows that the server has closed the connection.
        A write that is lost with the connection could not be repeated."""
        try:
            for _ in range(LOOKS_MAX):
                self.channel.wait_input(time.monotonic() + LOOK_SECONDS, must_read=True)
        except TimeoutError:
            pass


class Pool:
    """Belongs to one thread. Only `interrupt` is for other threads."""

    def __init__(self, health: Health, dialing: Dialing) -> None:
        self._health = health
        self._dialing = dialing
        self._connections: list[Connection | None] = [None] * len(health.endpoints)
        self.is_over = False  # set by `interrupt`
        self.authenticating = nullcontext()  # one thread needs no lock

    def find_ready(self, at: int, deadline: float | None = None) -> Connection | None:
        """Return the connection of a place if it is connected."""
        connection = self._connections[at]
        return connection if connection is not None and not self.is_over and connection.is_ready(deadline) else None

    def dial(self, first: int, deadline: float | None, without: Collection[int] = ()) -> Connection | EtcdError | None:
        """Try each endpoint once, side by side. Return the first that is connected, else the last failure, if any."""
        connections = (self._connection(at) for at in self._health.order(first, without))
        race: Race[Connection] = Race(self._dialing.seconds_max, self._health.stagger_seconds(deadline))
        attempts = ((connection, attempt) for connection in connections for attempt in connection.attempts(deadline))
        winner = race.run(attempts, inf if deadline is None else deadline, self._check_dialing)
        self._check_dialing()
        error = None
        for connection, cause in race.failures.items():
            error = connection.dial_error(cause)
            self._health.note_failure(connection.place, error)
        return winner or error

    def pause(self, seconds: float, deadline: float | None = None) -> None:
        until = min(time.monotonic() + seconds, inf if deadline is None else deadline)
        while not self.is_over and (remaining := until - time.monotonic()) > 0:
            time.sleep(min(remaining, NOTICE_SECONDS))
            park_if_inherited()

    @staticmethod
    def read(stream: BlockingStream, seconds: float | None) -> bytes | None:
        """Return the next message of a stream. Raise TimeoutError if none comes in time."""
        return stream.read(seconds)

    def set_idle(self) -> int:
        """Prepare the connections for another thread. Return how many are open."""
        connected = self._connected()
        for connection in connected:
            connection.is_passed_on = connection.needs_ping = True
            connection.channel.close_when_collected()
        return len(connected)

    def unused_seconds(self) -> float:
        """Return the longest time for which one of its open connections was not used."""
        return max((time.monotonic() - each._used_at for each in self._connected()), default=0.0)

    def close(self) -> None:
        for connection in self._connections:
            if connection is not None:
                connection.channel.close()

    def interrupt(self) -> None:
        """End it for good: the call that waits fails, and every later one."""
        self.is_over = True
        for connection in self._connections:
            if connection is not None:
                connection.is_over = True
                connection.channel.interrupt()

    def check_open(self) -> None:
        """Raise EtcdError after `interrupt`."""
        if self.is_over:
            self.close()
            raise errors.closed_error()

    def _check_dialing(self) -> None:
        park_if_inherited()
        self.check_open()

    def _connected(self) -> list[Connection]:
        return [each for each in self._connections if each is not None and each.channel.is_connected]

    def _connection(self, at: int) -> Connection:
        connection = self._connections[at]
        if connection is None:
            connection = self._connections[at] = Connection(self._health.endpoints[at], self._dialing, at)
        return connection
