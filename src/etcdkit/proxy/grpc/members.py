"""The members behind a gRPC proxy: each call goes to the next member that can be reached.

Rules
  * A member that cannot be reached gets no calls until a connection attempt in the background succeeds.
  * A read that was interrupted is repeated on another member. A write is repeated only if it was never sent.

The client's metadata, above all its `token`, is sent along with its call.
"""

import asyncio
import logging
import socket
import ssl
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from random import random
from time import monotonic
from typing import Final

from etcdkit.base.errors import RESOURCE_EXHAUSTED, UNAVAILABLE, EtcdError
from etcdkit.base.host import socket_options
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.client.core.attempts import READ, WRITE, Attempts, reconnect_seconds
from etcdkit.client.rpc.aio_pool import AsyncConnection
from etcdkit.client.rpc.dialing import Dialing
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.pb.rpc_table import PAGE_BYTES_FIELD
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.grpc.channel import ClientStream
from etcdkit.transport.grpc.client_call import Metadata, unary_result
from etcdkit.transport.grpc.keepalive import Keepalive
from etcdkit.transport.http2.client_interface import Http2Session

# As etcd's proxy.
DIAL_SECONDS_MAX: Final = 5.0
# Metadata that is passed on.
FORWARDED: Final = (b"token", b"hasleader", b"client-api-version", PAGE_BYTES_FIELD)
TOKEN: Final = b"token"


def token_of(call: Call) -> bytes:
    return call.metadata(TOKEN) or b""


def metadata_of(call: Call) -> Metadata:
    """Return the client's metadata that is forwarded."""
    found = ((name, call.metadata(name)) for name in FORWARDED)
    return [(name, value) for name, value in found if value is not None]


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberLimits:
    """Limits of the connections. Without pings, too, data must be acknowledged in `keepalive_timeout_seconds`."""

    request_bytes_max: int
    answer_bytes_max: int
    keepalive: Keepalive | None
    keepalive_timeout_seconds: float


class _Member:
    """One endpoint. `is_active`: the last attempt to reach it succeeded."""

    __slots__ = ("connection", "is_active", "_session", "_timeout_ms")

    def __init__(self, connection: AsyncConnection, timeout_seconds: float) -> None:
        self.connection = connection
        self.is_active = True
        self._session: Http2Session | None = None  # The most recent one.
        self._timeout_ms = max(int(timeout_seconds), 1) * 1_000

    async def connect(self) -> None:
        """Connect unless connected. Raise EtcdError."""
        await self.connection.connect()
        session = await self.connection.channel.connect()
        if session is not self._session:
            self._session = session
            sock = session.transport.get_extra_info("socket")
            if sock is not None and sock.family != socket.AF_UNIX:
                # If data was sent to a member whose machine vanished, the connection is closed after this time.
                socket_options.set_user_timeout(sock, self._timeout_ms)


class MemberChannels:
    """Connections to all endpoints, which are used in turn."""

    def __init__(
        self,
        endpoints: Sequence[str],
        *,
        ssl_context: ssl.SSLContext | None = None,
        limits: MemberLimits,
        tasks: TaskOwner,
        log: logging.Logger,
    ) -> None:
        self._dialing = Dialing(DIAL_SECONDS_MAX, ssl_context=ssl_context, keepalive=limits.keepalive)
        self._limits = limits
        self._tasks = tasks
        self._log = log
        self._members: dict[str, _Member] = {}  # By endpoint.
        self._turn = 0
        self.set_endpoints(endpoints)

    @property
    def endpoints(self) -> list[str]:
        return list(self._members)

    def set_endpoints(self, endpoints: Sequence[str]) -> None:
        """Replace the endpoints; connections to removed ones are closed."""
        for text in set(self._members) - set(endpoints):
            self._members.pop(text).connection.channel.close()
        for text in endpoints:
            if text not in self._members:
                connection = AsyncConnection(Endpoint(text), self._dialing)
                self._members[text] = _Member(connection, self._limits.keepalive_timeout_seconds)

    async def unary(
        self,
        path: bytes,
        message: bytes,
        metadata: Metadata = (),
        *,
        deadline: float | None = None,
        is_repeatable: bool = False,
        admit: Callable[[int], bool] | None = None,
    ) -> bytes:
        """Make one call; return the response message. `deadline` is a loop time. Raise EtcdError.

        `admit` may refuse a response by its size, before it takes memory.
        """
        _check_size("trying to send", message, self._limits.request_bytes_max)
        count = len(self._members)
        # With no time left, timeouts and rate limits are not retried: that is for the proxy's client to decide.
        attempts = Attempts(READ if is_repeatable else WRITE, count, 0.0, can_log_in=False, limit=count + 1)
        while True:
            member = await self._wait_member()
            try:
                call = await member.connection.channel.begin(path, message, deadline, metadata)
                call.stream.admit = admit
                await call.wait()
                answer = unary_result(call.stream)
                _check_size("grpc: received", answer, self._limits.answer_bytes_max)
                return answer
            except EtcdError as error:
                pause = attempts.after(error, monotonic(), random())
                if isinstance(pause, EtcdError):
                    raise
                await asyncio.sleep(pause)

    async def open_stream(self, path: bytes, metadata: Metadata = ()) -> ClientStream:
        """Start a streaming call. Raise EtcdError if no member can be reached."""
        member = await self._wait_member()
        return await member.connection.channel.stream(path, metadata)

    def close(self) -> None:
        self.set_endpoints(())

    async def _wait_member(self) -> _Member:
        """Return the next member, connected. Raise EtcdError if none can be reached."""
        last_error: EtcdError | None = None
        for member in self._in_turn():
            try:
                await member.connect()
            except EtcdError as error:
                last_error = error
                self._deactivate(member, error)
            else:
                return member
        raise last_error or EtcdError("there is no address available", UNAVAILABLE)

    def _in_turn(self) -> list[_Member]:
        """Return all members, the next one first; those that cannot be reached only if there are no others."""
        active = [member for member in self._members.values() if member.is_active]
        members = active or list(self._members.values())
        self._turn += 1
        first = self._turn % len(members) if members else 0
        return members[first:] + members[:first]

    def _deactivate(self, member: _Member, error: EtcdError) -> None:
        if not member.is_active:
            return
        member.is_active = False
        log_warn(self._log, "deactivated endpoint", address=member.connection.endpoint.text, error=error.text)
        self._tasks.start(self._wait_back(member))

    async def _wait_back(self, member: _Member) -> None:
        """Try to connect until the member is reachable again, or no longer in the list of endpoints."""
        rounds = 0
        text = member.connection.endpoint.text
        while self._members.get(text) is member:
            await asyncio.sleep(reconnect_seconds(rounds))
            rounds += 1
            try:
                await member.connect()
            except EtcdError:
                continue
            member.is_active = True
            log_info(self._log, "activated", address=text)
            return


def _check_size(what: str, message: bytes, limit: int) -> None:
    if len(message) > limit:
        raise EtcdError(f"{what} message larger than max ({len(message)} vs. {limit})", RESOURCE_EXHAUSTED)
