"""The heaviest honest use of each limit of a connection (docs/start/limits.md, tests/security.md), by real clients."""

import asyncio
import base64
import http.client
import json
import socket
import ssl
import time
from collections import Counter
from contextlib import ExitStack, closing

import grpc
import pytest
from h2.connection import H2Connection
from h2.events import ResponseReceived

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.transport.tls.connection import HANDSHAKE_SECONDS
from etcdkit.transport.tls.handshake_limiter import HANDSHAKES_MAX
from tests.support.compat.mixed import move_leader
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.transport import wire
from tests.support.transport.secure import secure, settings_of

pytestmark = pytest.mark.slow(order=4)

OPEN_CALLS_MAX = 16_384
MIB = 1 << 20
# Without retries, grpcio cannot hide a refused call.
OPTIONS = [("grpc.enable_http_proxy", 0), ("grpc.enable_retries", 0), ("grpc.max_receive_message_length", -1)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Two members: while one is paused, all writes and linearizable reads wait."""
    folder, binaries = tmp_path_factory.mktemp("limits"), [ours_binary("etcd")] * 2
    flags = ["--election-timeout=10000", f"--memory-budget-bytes={128 * MIB}"]  # as in a container of 512 MiB
    with start_etcd_cluster(folder, 2, binaries=binaries, tls=True, flags=flags) as cluster:
        yield cluster


class Connection:
    """One connection of grpcio."""

    def __init__(self, channel):
        self.put = channel.unary_unary("/etcdserverpb.KV/Put", pb.PutRequest.SerializeToString)
        self.range_size = channel.unary_unary("/etcdserverpb.KV/Range", pb.RangeRequest.SerializeToString, len)
        self.txn_size = channel.unary_unary("/etcdserverpb.KV/Txn", pb.TxnRequest.SerializeToString, len)
        self.watch = channel.stream_stream(
            "/etcdserverpb.Watch/Watch", pb.WatchRequest.SerializeToString, pb.WatchResponse.FromString
        )


@pytest.fixture
def connection(cluster):
    """A watch shows that the connection stays open throughout the test."""
    credentials = grpc.ssl_channel_credentials(cluster.tls.authority.cert.read_bytes())
    with grpc.secure_channel(cluster.members[0].endpoint, credentials, OPTIONS) as channel:
        connection = Connection(channel)
        events = connection.watch(iter([pb.WatchRequest(create_request={"key": b"end"})]), timeout=PATIENCE_SECONDS)
        assert next(events).created
        yield connection
        connection.put(pb.PutRequest(key=b"end"), timeout=PATIENCE_SECONDS)
        assert next(events).events


@pytest.fixture
def https(cluster):
    endpoint, context = cluster.members[0].endpoint, cluster.tls.context()
    with closing(http.client.HTTPSConnection(endpoint, context=context, timeout=PATIENCE_SECONDS)) as connection:
        yield connection


def start(method, request, count):
    return [method.future(request, timeout=PATIENCE_SECONDS) for _ in range(count)]


def failures(calls):
    return Counter(call.details() for call in calls if call.exception())


def test_a_burst_that_takes_many_turns_is_served(cluster, connection):
    with cluster.members[0].running.paused():
        calls = start(connection.range_size, pb.RangeRequest(key=b"k", serializable=True), 3000)

    assert not failures(calls)


def test_waiting_calls_are_no_protocol_violation(cluster, connection):
    """grpcio sends window updates for each. They are also more than are admitted at once."""
    move_leader(cluster, cluster.members[0])  # a pause above 5 s would break the connection, and lose forwarded puts
    with cluster.members[1].running.paused():
        calls = start(connection.put, pb.PutRequest(key=b"k", value=bytes(100)), 3000)
        time.sleep(0.5)

    assert not failures(calls)


def test_all_waiting_calls_may_be_cancelled_again_and_again(cluster, connection):
    with cluster.members[1].running.paused():
        for _ in range(3):
            calls = start(connection.range_size, pb.RangeRequest(key=b"k"), 1500)
            time.sleep(0.2)
            assert all([call.cancel() for call in calls])


def test_more_uploads_than_a_member_may_hold_are_served(cluster, connection):
    with cluster.members[0].running.paused():
        calls = start(connection.range_size, pb.RangeRequest(key=bytes(70_000), serializable=True), 2500)

    assert not failures(calls)


def test_reads_and_writes_are_served_beside_huge_lists(connection):
    for number in range(60):
        connection.put(pb.PutRequest(key=b"large/%d" % number, value=bytes(MIB)), timeout=PATIENCE_SECONDS)

    writes = start(connection.put, pb.PutRequest(key=b"k"), 500)
    lists = start(connection.range_size, pb.RangeRequest(key=b"large/", range_end=b"large0", serializable=True), 5)
    writes += start(connection.put, pb.PutRequest(key=b"k"), 500)
    reads = start(connection.range_size, pb.RangeRequest(key=b"k"), 4000)

    assert not failures([*writes, *lists, *reads])
    assert all(call.result() > 60 * MIB for call in lists)


def test_reads_and_writes_do_not_wait_behind_unread_watches(cluster):
    credentials = grpc.ssl_channel_credentials(cluster.tls.authority.cert.read_bytes())
    options = [*OPTIONS, ("grpc.http2.bdp_probe", 0)]  # or grpcio's windows grow, and the events wait at the client
    with grpc.secure_channel(cluster.members[0].endpoint, credentials, options) as channel:
        connection = Connection(channel)
        watches = [connection.watch(iter([pb.WatchRequest(create_request={"key": b"unread"})])) for _ in range(40)]
        assert all(next(watch).created for watch in watches)

        for _ in range(3):
            connection.put(pb.PutRequest(key=b"unread", value=bytes(MIB)), timeout=PATIENCE_SECONDS)
            assert connection.range_size(pb.RangeRequest(key=b"unread"), timeout=PATIENCE_SECONDS) > MIB


def test_a_login_does_not_wait_behind_an_unread_list(cluster, connection):
    """h2 returns no stream window by itself, so the list stays at the member, as it does on a slow link."""
    for number in range(20):
        connection.put(pb.PutRequest(key=b"slow/%d" % number, value=bytes(MIB)), timeout=PATIENCE_SECONDS)
    context, address = cluster.tls.context(), ("127.0.0.1", cluster.members[0].running.port)
    context.set_alpn_protocols(["h2"])
    client = H2Connection()
    client.initiate_connection()

    def response_headers(path, request):
        stream_id = client.get_next_available_stream_id()
        fields = [(":method", "POST"), (":scheme", "https"), (":authority", "member"), (":path", path)]
        client.send_headers(stream_id, [*fields, ("content-type", "application/grpc")])
        client.send_data(stream_id, wire.message(request.SerializeToString()), end_stream=True)
        link.sendall(client.data_to_send())
        while received := link.recv(MIB):
            for event in client.receive_data(received):
                if isinstance(event, ResponseReceived):
                    return dict(event.headers)
        pytest.fail("the member closed the connection")

    with context.wrap_socket(socket.create_connection(address, PATIENCE_SECONDS), server_hostname=address[0]) as link:
        listed = response_headers(b"/etcdserverpb.KV/Range", pb.RangeRequest(key=b"slow/", range_end=b"slow0"))
        login = response_headers(b"/etcdserverpb.Auth/Authenticate", pb.AuthenticateRequest(name=b"root"))

    assert b"grpc-status" not in listed
    assert login[b"grpc-message"] == b"etcdserver: authentication is not enabled"


def test_all_writes_of_an_api_server_may_conflict_on_a_large_value(cluster, connection):
    connection.put(pb.PutRequest(key=b"contended", value=bytes(1_500_000)), timeout=PATIENCE_SECONDS)
    update = pb.TxnRequest(
        compare=[{"key": b"contended", "target": "MOD", "mod_revision": 1}],
        success=[{"request_put": {"key": b"contended"}}],
        failure=[{"request_range": {"key": b"contended"}}],
    )

    with cluster.members[1].running.paused():
        calls = start(connection.txn_size, update, 200)
        time.sleep(0.5)

    assert not failures(calls)
    assert all(call.result() > 1_500_000 for call in calls)


def test_calls_above_the_limit_of_open_calls_wait(cluster, connection):
    with cluster.members[0].running.paused():
        calls = start(connection.range_size, pb.RangeRequest(key=b"k", serializable=True), OPEN_CALLS_MAX + 500)

    assert not failures(calls)


def test_calls_with_large_metadata_are_served(connection):
    metadata = [("baggage", "~" * 60_000)]
    calls = [connection.put.future(pb.PutRequest(key=b"k"), PATIENCE_SECONDS, metadata) for _ in range(100)]

    assert not failures(calls)


def test_a_large_http1_request_in_small_chunks_is_served(https):
    body = json.dumps({"key": "aw==", "value": base64.b64encode(bytes(1_500_000)).decode()}).encode()
    chunks = (body[at : at + 64] for at in range(0, len(body), 64))

    https.request("POST", "/v3/kv/put", chunks, {"Cookie": "x" * 60_000})

    assert https.getresponse().status == 200


class ManualClockLoop(asyncio.SelectorEventLoop):
    """Real sockets, but time passes only when the test says so."""

    now = 0.0

    def time(self):
        return self.now

    async def turn_until(self, condition, seconds_per_turn=0.0):
        give_up = time.monotonic() + PATIENCE_SECONDS
        while not condition():
            assert time.monotonic() < give_up, "the condition never became true"
            self.now += seconds_per_turn
            await asyncio.sleep(0)


def test_no_handshake_of_many_slow_clients_is_dropped(tmp_path):
    """All clients begin their handshake, and go on only just before the deadline of the first one."""
    settings, count = settings_of(tmp_path), 300
    context = ssl.create_default_context(cafile=settings.trusted_ca_file)
    context.load_cert_chain(settings.cert_file, settings.key_file)

    async def scenario(stack):
        loop, clients = asyncio.get_running_loop(), []
        async with secure(settings, places=HANDSHAKES_MAX) as made:
            for _ in range(count):
                plain = socket.create_connection(("127.0.0.1", made.port))
                client = context.wrap_socket(plain, server_hostname="127.0.0.1", do_handshake_on_connect=False)
                clients.append(stack.enter_context(client))
                client.setblocking(False)
                with pytest.raises(ssl.SSLWantReadError):
                    client.do_handshake()
                await loop.turn_until(lambda: len(made.server.unfinished) == len(clients))
            await loop.turn_until(lambda: len(made.limiter._waiting) == count - HANDSHAKES_MAX)

            await loop.turn_until(lambda: loop.now > HANDSHAKE_SECONDS - 0.1, seconds_per_turn=0.01)
            assert (len(made.server.unfinished), len(made.limiter._waiting)) == (count, 0)

            for client in clients:
                client.settimeout(PATIENCE_SECONDS)
                client.sendall(b"hello")
            await loop.turn_until(lambda: [app.received for app in made.served] == [b"hello"] * count)
            assert {client.recv(5) for client in clients} == {b"hello"}

    with ExitStack() as stack, asyncio.Runner(loop_factory=ManualClockLoop) as runner:
        runner.run(scenario(stack))


def test_a_connection_of_a_pool_may_be_silent_for_longer_than_a_request_may_take(https):
    https.connect()
    time.sleep(11)

    https.request("GET", "/version")

    assert https.getresponse().status == 200
