"""The lower half of the thin client: sends each call to one of the endpoints, and retries it if that is safe.

    call > round robin over the endpoints: the next one, or if that is not connected the first that is (`pool`)
         > if it fails, `core.attempts` decides whether to retry it on another endpoint
         > if a read is slow, another endpoint is asked, too (`hedging`)

Rules
  * The synchronous client belongs to one thread; only `interrupt` is for others. The asynchronous one belongs to one
    event loop, whose tasks may use it at the same time.
  * The first call connects. If all endpoints fail, the client waits, longer each time, until the call's deadline (for
    ever if it has none, as etcd's client does).
  * With a user, the first call authenticates; `core.token` decides when to log in again.
  * With `keepalive`, a server that hangs without closing its connection counts as lost. Otherwise a call without a
    timeout, such as a watch, waits for it for ever.
  * A call stays with the pool in which it began, so that `close` ends it, although later calls connect again.
  * Each failed attempt is passed to `report` with its original status; the caller gets it as `errors.client_error`.
"""

# sync: # Most runs of etcdctl need neither. Members use the asynchronous half, so that imports at once.
# sync: __lazy_modules__ = ["etcdkit.client.rpc.aio_hedging", "ssl"]

import ssl
from collections.abc import AsyncGenerator, Callable, Sequence
from math import inf
from os import urandom
from time import monotonic
from typing import Final, Self
from weakref import WeakKeyDictionary

from google.protobuf.message import Message

from etcdkit.base.display.reprs import describe, without_passwords
from etcdkit.base.errors import DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, AuthNotEnabled, EtcdError, NoLeader, Timeout
from etcdkit.base.version import VERSION
from etcdkit.client.core.attempts import READ, WRITE, Attempts, reconnect_seconds
from etcdkit.client.core.failure import MEMBER_FAULTS, Failure, classify, is_routine, with_reason
from etcdkit.client.core.token import Token
from etcdkit.client.log import log_retry
from etcdkit.client.rpc import errors, method
from etcdkit.client.rpc.aio_hedging import AsyncHedgedRead
from etcdkit.client.rpc.aio_pool import CANCELLATION, AsyncConnection, AsyncPool
from etcdkit.client.rpc.dialing import ANSWER_SECONDS, DIAL_SECONDS_DEFAULT, Dialing
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.rpc.health import Health
from etcdkit.client.rpc.method import USE_DEFAULT, Method, RpcTimeout
from etcdkit.client.rpc.request import is_read_only
from etcdkit.client.rpc.rotation import Setbacks
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.channel import ClientStream
from etcdkit.transport.grpc.client_call import unary_result
from etcdkit.transport.grpc.keepalive import Keepalive

COMMAND_SECONDS_DEFAULT: Final = 5.0
# A login is slow on a sound member, too, and asking another one doubles its cost: its hedge delay is this much longer.
LOGIN_HEDGE_FACTOR: Final = 2
# The part of a command's timeout that the question for its cause may add.
QUESTION_SHARE: Final = 0.1

type Report = Callable[[int, EtcdError], None]
_VERSION_FIELD: Final = (b"client-api-version", VERSION.encode())


def call_metadata(token: bytes, *, needs_leader: bool) -> list[tuple[bytes, bytes]]:
    """Return the header fields. With `needs_leader`, a member without a leader refuses a call, and ends a stream."""
    fields = [_VERSION_FIELD, (b"token", token)] if token else [_VERSION_FIELD]
    return [*fields, (b"hasleader", b"true")] if needs_leader else fields


class AsyncLogin(Token):
    """A token, and the way to get a new one."""

    def __init__(self, token: bytes | None, *, can_log_in: bool = True) -> None:
        super().__init__(token, monotonic(), can_log_in=can_log_in)
        self.issuer: int | None = None  # the place that has answered the last login, if known

    async def renew(self, client: AsyncCaller, deadline: float | None) -> None:
        """Get a token. Raise EtcdError."""
        pool = client._pool
        async with pool.authenticating:
            pool.check_open()
            if self.token is None:
                await client.authenticate(None if deadline is None else max(deadline - monotonic(), 0.0))


class AsyncCaller:
    """The calls and streams of one client."""

    def __init__(
        self,
        endpoints: Sequence[str] = ("127.0.0.1:2379",),
        *,
        dial_timeout: float = DIAL_SECONDS_DEFAULT,
        command_timeout: float | None = COMMAND_SECONDS_DEFAULT,
        ssl_context: ssl.SSLContext | None = None,
        server_name: str = "",
        keepalive: Keepalive | None = None,
        user: bytes = b"",
        password: bytes = b"",
        report: Report | None = None,
        request_bytes_max: int | None = None,
        response_bytes_max: int | None = None,
        token: bytes = b"",
        login: AsyncLogin | None = None,
        patience_seconds: float = inf,
        setbacks: Setbacks | None = None,
    ) -> None:
        """`request_bytes_max`: larger requests are refused without being sent. None: the cluster's limit decides.
        `response_bytes_max`: a larger response fails its call. `token`: sent with each call, if there is no user.
        `login`: shared with other clients. `patience_seconds`: after this time at the latest, a read or a renewal is
        also sent to another member. `setbacks`: shared with other clients of the same endpoints."""
        self.endpoints = [Endpoint(text) for text in endpoints]
        self.health = Health(self.endpoints, setbacks, needs_tls=bool(password or token) and ssl_context is not None)
        dialing = Dialing(
            dial_timeout,
            ssl_context=ssl_context,
            server_name=server_name,
            keepalive=keepalive,
            response_bytes_max=response_bytes_max,
        )
        self._pool = AsyncPool(self.health, dialing)
        self._has_ssl_context = ssl_context is not None
        self._command_timeout = command_timeout
        self._request_bytes_max = request_bytes_max
        self._user = user
        self.has_user = bool(user)
        self._password = password
        self._report = report
        # Gets each failure that is retried, also of connecting, and None for each answer other than that to a login.
        self.on_attempt: Callable[[EtcdError | None], None] = lambda error: None
        # If set, a timeout is followed by a question to a member. Gets the member's address if it has no leader.
        self.on_no_leader: Callable[[str], None] | None = None
        self.patience_seconds = patience_seconds
        self.limited_seconds = 0.0  # How long a call waits for a member's limits, in addition to its timeout.
        self._login = (login or AsyncLogin(None)) if user else AsyncLogin(token, can_log_in=False)
        self._was_connected = False
        self._refused_by: int | None = None  # the place of the last refusal, if it had given that token itself
        self._streams: WeakKeyDictionary[ClientStream, tuple[AsyncConnection, bytes]] = WeakKeyDictionary()
        self._add_services()

    def __repr__(self) -> str:
        endpoints = without_passwords(endpoint.text for endpoint in self.endpoints)
        return describe(self, endpoints=endpoints, user=self._user or None)

    def _add_services(self) -> None:
        """For the subclass, so that it need not repeat the arguments above."""

    async def call[Response: Message](
        self, target: Method[Response], request: Message, timeout: RpcTimeout = USE_DEFAULT
    ) -> Response:
        """Make one unary call, and repeat it if that is safe. `timeout` in seconds covers all attempts."""
        body = request.SerializeToString()
        endpoints = len(self.health.endpoints)
        can_log_in = self.has_user and target is not method.AUTH_AUTHENTICATE
        use = READ if target.repeatable else WRITE
        attempts = Attempts(use, endpoints, self.deadline(timeout), can_log_in=can_log_in)
        if target.needs_leader:
            attempts.require_leader(is_read_only=type(request) is rpc.TxnRequest and is_read_only(request))
        if self.limited_seconds:
            attempts.wait_for_limits(self.limited_seconds, monotonic())
        pool = self._pool
        while True:
            try:
                pool.check_open()
                return target.answer.FromString(await self._attempt(target, body, attempts))
            except EtcdError as error:
                if not attempts.is_expected(error, monotonic()):
                    self.tell(attempts.failures, error)
                if attempts.deadline is None:  # With one, the question would use up the time for a retry.
                    await self._explain_timeout(error)
                try:
                    await pool.pause(self.retry(attempts, None, target.path, error), attempts.deadline)
                except EtcdError as final:
                    await self._explain_timeout(final)
                    raise

    async def _explain_timeout(self, error: EtcdError) -> None:
        """A member without a leader holds calls in silence, but refuses one with `hasleader`, even without a login."""
        is_late = error.code == DEADLINE_EXCEEDED or error.text == Timeout.text
        has_connected = not error.is_unsent or error.reason == NoLeader.text
        if self.on_no_leader is None or not (is_late and has_connected):
            return
        # The caller's time is over already, and a silent member uses up all that the question gets.
        seconds = min(ANSWER_SECONDS, (self._command_timeout or inf) * QUESTION_SHARE)
        address, deadline = "", monotonic() + seconds
        try:
            connection = await self.connected(deadline)
            address, metadata = connection.endpoint.shown, call_metadata(b"", needs_leader=True)
            await connection.channel.unary(method.MAINTENANCE_STATUS.path, b"", deadline - monotonic(), metadata)
        except EtcdError as refusal:
            if classify(refusal) is Failure.NO_LEADER:
                self.on_no_leader(address)

    def uses_tls(self, endpoint: Endpoint) -> bool:
        return endpoint.uses_tls(self._has_ssl_context)

    async def open_stream(
        self, path: bytes, deadline: float | None = None, *, needs_leader: bool = True, renews_token: bool = True
    ) -> ClientStream:
        """Start a streaming call on the next endpoint; raises the gRPC status unchanged.

        Streams that are started at the same time share a new token. A caller that does without `renews_token` must pass
        a refusal to `retry`, and open another stream.
        """
        if renews_token:
            self._login.drop(self._login.token)
        connection, token = await self._prepare(deadline)
        channel = connection.channel
        # async only
        hedge_delay = self.patience_seconds if len(self.health.endpoints) > 1 else inf
        try:
            channel = await connection.wait_stream_channel(min(monotonic() + hedge_delay, deadline or inf))
        except EtcdError as error:
            self._note_failure(connection, error)
            raise
        # end
        stream = await channel.stream(path, call_metadata(token, needs_leader=needs_leader))
        self._streams[stream] = connection, token
        return stream

    def connection_of(self, stream: ClientStream) -> AsyncConnection:
        return self._streams[stream][0]

    async def read_stream(
        self, path: bytes, request: Message, *, needs_leader: bool = True, deadline: float | None = None
    ) -> AsyncGenerator[bytes]:
        """Send one request on a new stream, and yield the messages of the answer. Closing it ends the call. `deadline`:
        until then a member must be reached. Until the first message, a failure is a reason to ask the other members."""
        attempts = Attempts(READ, len(self.endpoints), deadline, can_log_in=self.has_user, limit=len(self.endpoints))
        pool = self._pool
        while True:
            stream = None
            has_begun = False
            try:
                pool.check_open()
                stream = await self.open_stream(path, deadline, needs_leader=needs_leader)
                await stream.write(request.SerializeToString())
                if path != method.WATCH_PATH:  # etcd's gRPC proxy ends a watch with its requests
                    stream.finish_writing()
                while (message := await stream.read()) is not None:
                    has_begun = True
                    self.on_attempt(None)
                    yield message
                return
            except EtcdError as error:
                if has_begun:
                    raise errors.client_error(error) from None
                await pool.pause(self.retry(attempts, stream, path, error), deadline)
            finally:
                if stream is not None:
                    stream.cancel()

    async def authenticate(self, timeout: RpcTimeout = USE_DEFAULT) -> None:
        """Get a token now; otherwise the first call does it. Does nothing if the cluster has authentication off."""
        request = rpc.AuthenticateRequest(name=self._user, password=self._password)
        try:
            self._login.note_login((await self.call(method.AUTH_AUTHENTICATE, request, timeout)).token)
        except AuthNotEnabled:
            self._login.note_login(b"")

    def _borrow_token(self, other: AsyncCaller) -> None:
        """Begin with the token of another client of the same cluster: a learner serves no login."""
        self._login.note_login(other._login.token)

    async def close(self) -> None:
        """Close all connections, and end the calls that are running."""
        pool = self._pool
        # async only
        self._pool = pool.successor()
        # end
        await pool.close()

    # sync: def interrupt(self) -> None:
    # sync:     """End the client for good: the call that waits fails, and every later one. Any thread may call this."""
    # sync:     self._pool.interrupt()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.close()

    def deadline(self, timeout: RpcTimeout) -> float | None:
        """Return the deadline of a call that starts now, or None."""
        seconds = self._command_timeout if timeout is USE_DEFAULT else timeout
        return None if seconds is None else monotonic() + seconds

    def tell(self, attempts: int, error: EtcdError) -> None:
        if self._report is not None:
            self._report(attempts, error)

    def _note_failure(self, connection: AsyncConnection, error: EtcdError, *, is_brief: bool = False) -> None:
        """Give the error of a call its reason, and avoid the member if the fault is its own."""
        with_reason(error, errors.call_reason(error, connection.endpoint.shown))
        if (kind := classify(error)) in MEMBER_FAULTS and not is_routine(error) and not connection.is_over:
            self.health.note_failure(connection.place, error)
        if kind is Failure.TIMED_OUT:
            connection.doubt(is_brief=is_brief)
        if kind is Failure.STALE_TOKEN:
            self._refused_by = connection.place if connection.place == self._login.issuer else None

    def _note_cancelled(self, connection: AsyncConnection, began_at: float) -> None:
        """A caller that always cancels first must not stay on a member that hangs."""
        self.health.note_cancelled(connection.place, began_at)
        connection.doubt(is_cancelled=True)

    def _note_answer(self) -> None:
        self._login.note_answer(monotonic())

    def retry(self, attempts: Attempts, stream: ClientStream | None, path: bytes, error: EtcdError) -> float:
        """An attempt has failed. Return the pause before the next one, or raise the error for the user."""
        self._note_stream_failure(stream, error)
        chance = int.from_bytes(urandom(2)) / 2**16  # the module `random` is slow to import
        outcome = attempts.after(error, monotonic(), chance)
        if isinstance(outcome, EtcdError):
            final = errors.client_error(outcome)
            final.is_unsent = attempts.is_unsent
            raise final from None
        log_retry(path, error)
        self.on_attempt(error)
        return outcome

    def _note_stream_failure(self, stream: ClientStream | None, error: EtcdError) -> None:
        if stream is not None:
            connection, token = self._streams[stream]
            # async only
            if classify(error) in MEMBER_FAULTS:
                connection.note_stream_fault(stream.channel)
            # end
            self._note_failure(connection, error)
            self._login.note_failure(token, classify(error), monotonic())

    async def _attempt[Response: Message](self, target: Method[Response], body: bytes, attempts: Attempts) -> bytes:
        deadline, pool = attempts.deadline, self._pool
        if self._request_bytes_max is not None and len(body) > self._request_bytes_max:
            text = f"trying to send message larger than max ({len(body)} vs. {self._request_bytes_max})"
            raise EtcdError(text, RESOURCE_EXHAUSTED)
        is_login = target is method.AUTH_AUTHENTICATE
        try:
            connection, token = (
                (await self.connected(deadline), b"") if is_login else await self._prepare(deadline, is_call=True)
            )
            # sync: while target.is_write and not is_login and not connection.is_ready_for_write(deadline):
            # sync:     connection, token = self._prepare(deadline, is_call=True)
        except EtcdError as error:
            error.is_unsent = True
            raise
        metadata = call_metadata(token, needs_leader=attempts.needs_leader)
        metadata += target.metadata
        began_at = monotonic()
        remaining = None if deadline is None else deadline - began_at
        is_brief = remaining is not None and remaining < ANSWER_SECONDS
        hedge_delay = inf
        if target.is_hedged and (endpoints := len(self.health.endpoints)) > 1:
            most = self.patience_seconds * (LOGIN_HEDGE_FACTOR if is_login else 1)
            hedge_delay = most if remaining is None else min(most, remaining / endpoints)
        try:
            if hedge_delay == inf:
                response: bytes | None = await connection.channel.unary(target.path, body, remaining, metadata)
            else:
                call = await connection.channel.begin(target.path, body, deadline, metadata)
                response = unary_result(call.stream) if await call.wait(monotonic() + hedge_delay) else None
        except EtcdError as error:
            self._note_failure(connection, error, is_brief=is_brief)
            self._login.note_failure(token, classify(error), monotonic())
            raise
        except CANCELLATION:
            self._note_cancelled(connection, began_at)
            raise
        if is_login:
            self._login.issuer = None if response is None else connection.place
        if response is None:
            attempts.note_hedged()
            read = AsyncHedgedRead(self, pool, target.path, body, deadline, hedge_delay)
            try:
                response = await read.finish(connection, call, metadata, is_brief)
            except EtcdError as error:
                self._login.note_failure(token, classify(error), monotonic())
                raise
            except CANCELLATION:
                self._note_cancelled(connection, began_at)
                raise
        else:
            self.health.note_success(connection.place)
        self._login.note_answer(monotonic())
        if not is_login:
            self.on_attempt(None)
        return response

    async def _prepare(self, deadline: float | None, *, is_call: bool = False) -> tuple[AsyncConnection, bytes]:
        """Return the connection and the token for one attempt."""
        while True:
            if self._login.token is None:
                pool = self._pool
                await self._login.renew(self, deadline)
                pool.check_open()
                # Other upstream members refuse a token until they have applied its login. 3.5.1 may refuse its own.
                if (issuer := self._login.issuer) is not None:
                    self.health.turn_to(issuer + 1 if issuer == self._refused_by else issuer)
            connection = await self.connected(deadline, is_call=is_call)
            if (token := self._login.token) is not None:
                return connection, token

    async def connected(self, deadline: float | None, *, is_call: bool = False) -> AsyncConnection:
        """Return a connection to the next endpoint that can be reached; wait for one until the deadline."""
        last_error: EtcdError | None = None
        rounds, token, was_connected = 0, self._login.token, self._was_connected
        pool = self._pool
        while deadline is None or monotonic() < deadline:
            at = self.health.next()
            ready = pool.find_ready(at, deadline)
            if ready is not None:
                return ready
            # Not for streams: they have one connection, and all of a dead member's clients would log in at once.
            places = range(len(self.health.endpoints))
            is_only = is_call and not any(pool.find_ready(place, deadline) for place in places)
            began_at = monotonic()
            try:
                found = await pool.dial(at, deadline)
            except CANCELLATION:
                self.health.note_cancelled(at, began_at)
                raise
            if isinstance(found, AsyncConnection):
                if found.place == at or rounds:  # another one may have been connected all the time
                    self.health.note_connected(found.place)
                after_outage = rounds > 0 or (is_only and was_connected)
                self._login.note_connected(token, monotonic(), after_outage=after_outage, is_only=is_only)
                self._was_connected = True
                return found
            last_error = found or last_error
            if found is not None:
                self.on_attempt(found)
            await pool.pause(reconnect_seconds(rounds), deadline)
            rounds += 1
        raise errors.wait_error(last_error, self.endpoints)
