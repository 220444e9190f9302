"""Both clients before members that misbehave, on real sockets."""

import asyncio
import inspect
import logging
import socket
import struct
import threading
import time

import pytest

from etcdkit.base.errors import (
    DEADLINE_EXCEEDED,
    FAILED_PRECONDITION,
    INTERNAL,
    RESOURCE_EXHAUSTED,
    UNAVAILABLE,
    EtcdError,
    NoLeader,
    NotSupportedForLearner,
)
from etcdkit.client.core.failure import explain
from etcdkit.client.errors import NotSent, OutcomeUnknown
from etcdkit.client.rpc import AsyncRpcClient, RpcClient, method
from etcdkit.client.rpc.request import watch_request
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc import GrpcServer, StreamMethod, UnaryMethod
from etcdkit.transport.listener import Listener
from etcdkit.transport.mux import Mux
from tests.support.patience import PATIENCE_SECONDS, until
from tests.support.transport import wire
from tests.unit.transport.grpc.silent_server import silent_server

pytestmark = pytest.mark.slow

SILENCE = "silence"


class Member:
    """Does what `script` says, one item for each request: an error, SILENCE or a function. Afterwards it answers."""

    def __init__(self, script):
        self.script = list(script)
        self.requests = 0
        self.unanswered = []

    async def start(self):
        methods = {each.path: UnaryMethod(self.handle) for each in (method.KV_RANGE, method.KV_PUT)}
        for path in (method.WATCH_PATH, method.LEASE_KEEP_ALIVE_PATH, method.SNAPSHOT_PATH):
            methods[path] = StreamMethod(lambda call: Stream(self, call))
        loop = asyncio.get_running_loop()
        self.server = GrpcServer(methods, loop=loop)
        self.listener = Listener("127.0.0.1", 0, Mux(loop=loop, http2=self.server, http1=None).connection, loop=loop)
        await self.listener.start()
        self.address = f"127.0.0.1:{self.listener.port}"

    async def stop(self):
        self.listener.close()
        self.server.abort()

    def handle(self, call):
        self.requests += 1
        step = self.script.pop(0) if self.script else None
        if isinstance(step, EtcdError):
            call.fail(step.code, step.text)
        elif step == SILENCE:
            self.unanswered.append(call)
        elif step is not None:
            step(call)
        elif call.path == method.WATCH_PATH:
            call.write(rpc.WatchResponse(created=True).SerializeToString())
        elif call.path == method.LEASE_KEEP_ALIVE_PATH:
            call.write(rpc.LeaseKeepAliveResponse(TTL=7).SerializeToString())
        elif call.path == method.SNAPSHOT_PATH:
            call.write(rpc.SnapshotResponse(blob=b"all").SerializeToString())
        else:
            call.respond(b"")


class Stream:
    def __init__(self, member, call):
        self.on_message = lambda _: member.handle(call)
        self.on_end = self.on_drain = self.on_close = lambda *_: None


@pytest.fixture
def member():
    """Return a function that starts a member; all run in one thread."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    started = []

    def start(*script):
        started.append(Member(script))
        asyncio.run_coroutine_threadsafe(started[-1].start(), loop).result()
        return started[-1]

    yield start
    for each in started:
        asyncio.run_coroutine_threadsafe(each.stop(), loop).result()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture(params=[RpcClient, AsyncRpcClient])
def run(request):
    """Return a function that makes a client, takes the steps with it, and returns the last result."""

    async def settle(result):
        return await result if inspect.isawaitable(result) else result

    async def scenario(endpoints, steps, settings):
        # No attempt to connect ends by its own limit: the client must not wait for that.
        settings = {"command_timeout": PATIENCE_SECONDS, "dial_timeout": 2 * PATIENCE_SECONDS, **settings}
        client = request.param([getattr(each, "address", each) for each in endpoints], **settings)
        try:
            return [await settle(step(client)) for step in steps][-1]
        finally:
            await settle(client.close())

    return lambda endpoints, *steps, **settings: asyncio.run(scenario(endpoints, steps, settings))


def get(client):
    return client.kv.get(b"a")


def put(client):
    return client.kv.put(b"a")


def test_a_silent_first_endpoint_is_overtaken_and_logged(run, member, caplog):
    well = member()
    with silent_server(b"") as silent, caplog.at_level(logging.INFO, "etcdkit.client"):
        run([silent, well], put, put, put)
    assert well.requests == 3
    assert caplog.messages == [f"endpoint {silent} failed: i/o timeout: {silent}"]


def test_a_silent_first_address_of_a_name_is_overtaken(run, member, monkeypatch):
    well = member()
    port = well.listener.port
    look_up = socket.getaddrinfo

    def two_addresses(host, *more, **named):
        hosts = ["127.0.0.2", "127.0.0.1"] if host == "two.test" else [host]
        return [found for each in hosts for found in look_up(each, *more, **named)]

    monkeypatch.setattr(socket, "getaddrinfo", two_addresses)
    with socket.create_server(("127.0.0.2", port)):
        run([f"two.test:{port}"], put)
    assert well.requests == 1


def test_a_name_whose_look_up_hangs_is_overtaken_and_times_out(run, member, monkeypatch):
    well, over, ended = member(), threading.Event(), []
    look_up = socket.getaddrinfo

    def hanging(host, *more, **named):
        if host != "hangs.test":
            return look_up(host, *more, **named)
        ended.append(over.wait(PATIENCE_SECONDS))
        raise socket.gaierror(socket.EAI_AGAIN, "no answer")

    def check(client):
        assert not ended
        over.set()

    monkeypatch.setattr(socket, "getaddrinfo", hanging)
    with pytest.raises(EtcdError, match="deadline exceeded"), RpcClient(["hangs.test:1"], command_timeout=0.1) as alone:
        get(alone)
    run(["hangs.test:1", well], put, check)
    assert well.requests == 1


def test_a_name_is_looked_up_where_no_thread_can_start(member, monkeypatch):
    def refuse(thread):
        raise RuntimeError("can't create new thread at interpreter shutdown")

    well = member()
    monkeypatch.setattr(threading.Thread, "start", refuse)
    with RpcClient([f"localhost:{well.listener.port}"], command_timeout=PATIENCE_SECONDS) as client:
        put(client)
    assert well.requests == 1


@pytest.mark.parametrize("code", [UNAVAILABLE, FAILED_PRECONDITION])
def test_a_write_goes_from_a_learner_to_a_voter(run, member, code, caplog):
    learner, voter = member(*[NotSupportedForLearner(code=code)] * 9), member()
    with caplog.at_level(logging.INFO, "etcdkit.client"):
        run([learner, voter], put, put, put)
    assert voter.requests == 3
    assert learner.requests == 0 or "repeating Put after: etcdserver: rpc not supported for learner" in caplog.messages


@pytest.fixture
def in_order(monkeypatch):
    """The first endpoint gets the first call, however slowly it connects."""
    monkeypatch.setattr("etcdkit.client.rpc.health.Health.stagger_seconds", lambda *_: PATIENCE_SECONDS)


def among_many(*members):
    """A member's share of the time is short if there are many. The others are never reached."""
    return [*members, *["unix:/dev/null/none"] * int(5 * PATIENCE_SECONDS)]


@pytest.mark.usefixtures("in_order")
def test_a_read_leaves_a_member_that_is_cut_off(run, member):
    cut_off, electing = member(SILENCE), member(NoLeader())
    run(among_many(cut_off, electing), get)
    assert (cut_off.requests, electing.requests) == (1, 2)


@pytest.mark.usefixtures("in_order")
def test_a_slow_read_is_not_given_up(run, member):
    slow = member(SILENCE)
    other = member(lambda _: slow.unanswered[0].respond(rpc.RangeResponse(count=5).SerializeToString()))
    assert run(among_many(slow, other), get).count == 5


@pytest.mark.usefixtures("in_order")
def test_a_write_is_never_sent_twice(run, member):
    silent, other = member(SILENCE), member()
    with pytest.raises(EtcdError) as late:
        run([silent, other], lambda client: client.kv.put(b"a", timeout=0.5))
    assert (late.value.code, other.requests) == (DEADLINE_EXCEEDED, 0)


@pytest.mark.parametrize("code", [2, 7, 8, 11], ids=["internal", "refused", "cancel", "calm"])
def test_after_a_reset_only_a_write_fails(run, member, code, http2):
    written, read, watched = (member(lambda call: call.reset(code)) for _ in range(3))
    with pytest.raises(EtcdError) as reset:
        run([written], put)
    run([read], get)
    run([watched], lambda client: client.watch(watch_request(b"a")).start(PATIENCE_SECONDS))
    assert isinstance(explain(reset.value, is_write=True), OutcomeUnknown)
    assert [written.requests, read.requests, watched.requests] == [1, 2, 2]


def exclude_by_goaway(call):
    call.session.transport.write(wire.frame(wire.GOAWAY, 0, 0, bytes(8)))


def test_a_write_above_a_goaway_is_sent_again_without_a_warning(run, member, caplog, http2):
    retiring, reports = member(*[exclude_by_goaway] * 4), []
    run([retiring], put, report=lambda *failure: reports.append(failure))
    assert (retiring.requests, reports, caplog.messages) == (5, [], [])


def test_a_write_ends_at_its_timeout_if_the_server_does_not_read(run, http2):
    """The windows are open, so it is the socket that blocks."""
    settings = wire.frame(wire.SETTINGS, 0, 0, struct.pack(">HI", 4, 2**30))
    window = wire.frame(wire.WINDOW_UPDATE, 0, 0, struct.pack(">I", 2**30))
    with silent_server(settings + window) as address, pytest.raises(EtcdError) as late:
        run([address], lambda client: client.kv.put(b"a", bytes(16 << 20), timeout=0.3))
    assert late.value.code == DEADLINE_EXCEEDED


def test_the_ping_after_a_timeout_does_not_delay_the_next_call(monkeypatch):
    monkeypatch.setattr("etcdkit.client.rpc.pool.ANSWER_SECONDS", PATIENCE_SECONDS)
    began_at = time.monotonic()
    with silent_server(wire.frame(wire.SETTINGS, 0, 0, b"")) as address, RpcClient([address]) as client:
        for _ in range(2):
            with pytest.raises(EtcdError, match="deadline exceeded"):
                client.kv.put(b"a", timeout=0.1)
    assert time.monotonic() - began_at < PATIENCE_SECONDS


@pytest.mark.parametrize("ending", ["timeout", "cancellation"])
def test_calls_without_an_answer_do_not_cause_too_many_pings(member, monkeypatch, http2, ending):
    async def scenario():
        async with AsyncRpcClient([member(None, *[SILENCE] * 99).address], command_timeout=PATIENCE_SECONDS) as client:
            await put(client)
            channel = client._pool.find_ready(0).channel
            session = await channel.connect()
            for _ in range(8):
                await give_up(client, ending)
                assert channel._checks
                await until(lambda: not channel._checks and not session.open_streams)
            assert session.alive and session.last_error is None

    monkeypatch.setattr("etcdkit.transport.grpc.channel.drop_silent", lambda *_: None)  # the machine may be slow
    for name in ("ANSWER_SECONDS", "CANCELLED_ANSWER_SECONDS"):
        monkeypatch.setattr(f"etcdkit.client.rpc.aio_pool.{name}", 0.05)
    asyncio.run(scenario())


async def give_up(client, ending):
    with pytest.raises((EtcdError, TimeoutError)):
        async with asyncio.timeout(0.05 if ending == "cancellation" else None):
            await client.kv.put(b"a", timeout=0.05 if ending == "timeout" else None)


@pytest.mark.usefixtures("in_order")
@pytest.mark.parametrize("ending", ["timeout", "cancellation"])
def test_a_hung_member_is_left_however_the_call_ends(member, monkeypatch, http2, ending):
    async def scenario(hung):
        async with AsyncRpcClient([hung, well.address], command_timeout=PATIENCE_SECONDS) as client:
            connection = await client._pool.dial(0, None)
            await give_up(client, ending)
            for _ in range(4):
                await put(client)
            await until(lambda: not connection.channel.is_connected)

    well = member()
    monkeypatch.setattr("etcdkit.client.rpc.rotation.AVOID_SECONDS_FIRST", PATIENCE_SECONDS)
    for name in ("ANSWER_SECONDS", "CANCELLED_ANSWER_SECONDS"):
        monkeypatch.setattr(f"etcdkit.client.rpc.aio_pool.{name}", 0.05)
    with silent_server(wire.frame(wire.SETTINGS, 0, 0, b"")) as hung:
        asyncio.run(scenario(hung))
    assert well.requests == 4


@pytest.mark.usefixtures("in_order")
@pytest.mark.parametrize("endpoints", [1, 2])
@pytest.mark.parametrize(("timeouts", "is_dropped"), [([0.2], False), ([0.2, 0.2], True), ([1.0], True)])
def test_one_brief_timeout_does_not_fail_the_other_calls(monkeypatch, endpoints, timeouts, is_dropped):
    async def scenario(paused):
        async with AsyncRpcClient([paused] * endpoints) as client:
            channel = (await client._pool.dial(0, None)).channel
            monkeypatch.setattr(type(client.health), "next", lambda _: 0)
            write = await channel.begin(method.KV_PUT.path, b"", None, ())
            for timeout in timeouts:
                with pytest.raises(EtcdError, match="deadline exceeded"):
                    await client.call(method.KV_RANGE, rpc.RangeRequest(key=b"a"), timeout)
            assert await write.wait(time.monotonic() + (PATIENCE_SECONDS if is_dropped else 0.4)) == is_dropped

    for module, seconds in (("aio_caller", 0.25), ("aio_pool", 0.05)):
        monkeypatch.setattr(f"etcdkit.client.rpc.{module}.ANSWER_SECONDS", seconds)
    monkeypatch.setattr("etcdkit.client.rpc.aio_pool.CANCELLED_ANSWER_SECONDS", 2 * PATIENCE_SECONDS)
    with silent_server(wire.frame(wire.SETTINGS, 0, 0, b"")) as paused:
        asyncio.run(scenario(paused))


def test_a_cancellation_does_not_fail_the_other_calls(monkeypatch, http2):
    async def scenario(paused):
        async with AsyncRpcClient([paused], command_timeout=PATIENCE_SECONDS) as client:
            connection = await client._pool.dial(0, None)
            write = await connection.channel.begin(method.KV_PUT.path, b"", None, ())
            connection.doubt(is_cancelled=True)
            await until(lambda: not connection.channel.is_being_checked)
            assert connection.channel.is_connected

            write.cancel()
            connection.doubt(is_cancelled=True)
            await until(lambda: not connection.channel.is_connected)

    monkeypatch.setattr("etcdkit.client.rpc.aio_pool.CANCELLED_ANSWER_SECONDS", 0.05)
    with silent_server(wire.frame(wire.SETTINGS, 0, 0, b"")) as paused:
        asyncio.run(scenario(paused))


def without_leader(call):
    """As a member does: it holds a request, unless that asks for a leader."""
    if call.metadata(b"hasleader") == b"true":
        call.fail(NoLeader.code, NoLeader.text)


@pytest.mark.usefixtures("in_order")
def test_a_write_goes_from_member_to_member_until_one_has_a_leader(run, member):
    cut_off, electing, reports = member(*[without_leader] * 99), member(*[without_leader] * 5), []
    run([cut_off, electing], put, report=lambda *failure: reports.append(failure))
    assert cut_off.requests > 0 and (electing.requests, reports) == (6, [])


def test_a_member_without_a_leader_does_not_always_overtake_a_slow_connection(run, member, monkeypatch):
    cut_off, far = member(*[without_leader] * 20), member()
    look_up = socket.getaddrinfo

    def slowly(host, *more, **named):
        if host == "far.test":
            time.sleep(0.3)
        return look_up("127.0.0.1", *more, **named)

    monkeypatch.setattr(socket, "getaddrinfo", slowly)
    monkeypatch.setattr("etcdkit.client.rpc.health.STAGGER_SECONDS", 0.0)
    run([cut_off, f"far.test:{far.listener.port}"], put)
    assert far.requests == 1


def test_a_write_that_finds_no_leader_was_not_sent(run, member, monkeypatch):
    monkeypatch.setattr("etcdkit.client.core.attempts.SAME_DEADLINE_SECONDS", PATIENCE_SECONDS)
    with pytest.raises(EtcdError) as late:
        run([member(without_leader), member(without_leader)], put)
    assert (type(explain(late.value, is_write=True)), late.value.reason) == (NotSent, NoLeader.text)


def test_a_read_ends_with_its_time_if_all_are_silent(run, member):
    with pytest.raises(EtcdError) as late:
        run([member(*[SILENCE] * 9), member(*[SILENCE] * 9)], get, command_timeout=0.5)
    assert late.value.code == DEADLINE_EXCEEDED


def test_streams_go_on_after_an_internal_error(run, member):
    """etcd with TLS ends its streams without a status when it stops."""
    broken = EtcdError("server closed the stream without sending trailers", INTERNAL)
    watched, renewed = member(broken), member(broken)
    run([watched], lambda client: client.watch(watch_request(b"a")).start(PATIENCE_SECONDS))
    assert run([renewed], lambda client: client.lease.keep_alive_once(1, timeout=PATIENCE_SECONDS)).TTL == 7
    assert watched.requests == renewed.requests == 2


@pytest.mark.usefixtures("in_order")
def test_a_renewal_leaves_a_silent_member(run, member):
    members = among_many(member(SILENCE), member())
    assert run(members, lambda client: client.lease.keep_alive_once(1, timeout=PATIENCE_SECONDS)).TTL == 7


@pytest.mark.usefixtures("in_order")
def test_a_snapshot_is_not_taken_from_a_learner(run, member):
    def first_part(client):
        parts = client.maintenance.snapshot(PATIENCE_SECONDS)
        return anext(parts) if inspect.isasyncgen(parts) else next(parts)

    assert run([member(NotSupportedForLearner(code=FAILED_PRECONDITION)), member()], first_part).blob == b"all"


def test_a_connection_without_stream_ids_is_replaced(run, member):
    class UsedUp:
        """nghttp2 would need a billion calls to get here."""

        def __init__(self, session):
            self._session = session

        def __getattr__(self, name):
            return getattr(self._session, name)

        def request(self, *_):
            raise ConnectionError("No more Stream ID available")

    def use_up(client):
        channel = client._pool.find_ready(0).channel
        channel._session = UsedUp(channel._session)

    well = member()
    run([well], put, use_up, put, put)
    assert well.requests == 3


def test_the_size_of_requests_is_limited_by_the_member_or_a_setting(run, member):
    well = member()
    with pytest.raises(EtcdError, match=r"received message larger than max \(3000008 vs. 2097152\)"):
        run([well], lambda client: client.kv.put(b"a", bytes(3_000_000)))
    with pytest.raises(EtcdError, match=r"trying to send message larger than max \(3 vs. 2\)") as refused:
        run([well], put, request_bytes_max=2)
    assert (refused.value.code, well.requests) == (RESOURCE_EXHAUSTED, 0)


def test_an_endpoint_that_is_no_address(run, member):
    assert run(["no-port", member()], put) == rpc.PutResponse()
    with pytest.raises(ValueError, match="missing port") as refused:
        run(["no-port"], put, command_timeout=None)
    assert isinstance(refused.value, EtcdError)


def test_connections_end_with_their_loop(member):
    async def leave_open():
        client = AsyncRpcClient([well.address], command_timeout=PATIENCE_SECONDS)
        await put(client)
        return client, client._pool.find_ready(0).channel._session.transport.get_extra_info("socket")

    well = member()
    _, sock = asyncio.run(leave_open())
    assert sock.fileno() == -1


def test_another_thread_ends_a_client_that_dials():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = RpcClient([f"127.0.0.1:{silent.getsockname()[1]}"], dial_timeout=1e6, command_timeout=PATIENCE_SECONDS)
        accepted = []
        thread = threading.Thread(target=lambda: (accepted.append(silent.accept()[0]), client.interrupt()))
        thread.start()
        with pytest.raises(EtcdError, match="context canceled"):
            put(client)
        thread.join()
        accepted[0].close()
