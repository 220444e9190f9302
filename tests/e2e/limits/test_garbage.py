"""An ended call or connection is freed at once: what waits for the garbage collector is outside the memory budget.

Compiled functions keep no variables in their frames, so some cycles show only after `ETCDKIT_PURE=1 make dev`.
"""

import base64
import json
import os
import signal
import socket
import struct
from collections import Counter
from pathlib import Path

import pytest

from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb import v3election_pb2, v3lock_pb2
from tests.e2e.limits.large_lists import LIST, LIST_JSON, MIB, post
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.transport import wire
from tests.support.transport.pair import IS_SERVER_ON_H2

pytestmark = pytest.mark.slow(order=4)

REPEATS = 30
LEASE = 7
# The Raft log keeps entries, and bounded caches keep tuples.
KEPT = {"Entry", "tuple"}
if IS_SERVER_ON_H2:
    # An empty connection of h2, for which such a member collects often.
    KEPT |= {"ServerConnection", "H2Configuration", "H2ConnectionStateMachine", "DummyLogger", "FrameBuffer"}
    KEPT |= {"Settings", "SizeLimitDict", "WindowManager", "Encoder", "HuffmanEncoder", "Decoder", "HeaderTable"}
    KEPT |= {"deque", "dict", "list", "method"}
VALUE = base64.b64encode(bytes(20_000))
UPGRADE = (
    b"Connection: Upgrade\r\nUpgrade: websocket\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
)
TIMEOUT = b"Grpc-Timeout: 20m\r\n"
HELD_JSON = b'{"name":"aGVsZA==","lease":%d}' % LEASE
WATCH_JSON = b'{"create_request":{"key":"aw=="}}'
# The end of a frame header with stream 1, and HPACK's code for status 200.
RESPONSE = b"\0\0\0\1\x88"


def get(path, headers=b""):
    return b"GET %s HTTP/1.1\r\nHost: 127.0.0.1\r\n%s\r\n" % (path, headers)


def http2(fields, body):
    return wire.PREFACE + wire.frame(wire.SETTINGS, 0, 0) + wire.headers(1, fields) + wire.data(1, body)


def grpc(path, request):
    message = request if isinstance(request, bytes) else request.SerializeToString()
    return http2(wire.request_fields(path), wire.message(message))


def post_http2(path, body):
    return http2(wire.request_fields(path, content_type=None), body)


# What a client sends, and what it waits for before it disconnects.
CALLS = {
    "health": (get(b"/health"), b"true"),
    "metrics": (get(b"/metrics"), b"etcd_"),
    "unknown path": (get(b"/nothing"), b"404"),
    "no HTTP": (b"GET \0\r\n\r\n", b"400"),
    "half a head": (get(b"/version") + b"GET / HTTP/1.1\r\n" + b"a: b\r\n" * 100, b"etcdserver"),
    "long head": (get(b"/", b"a: b\r\n" * 11_000), b"431"),
    "bad escape": (get(b"/%zz"), b"400"),
    "pipelined": (post(b"/v3/watch", WATCH_JSON) + post(b"/v3/kv/range", LIST_JSON), b"200"),
    "gateway get": (post(b"/v3/kv/range", b'{"key":"YQ=="}'), b"revision"),
    "gateway list": (post(b"/v3/kv/range", LIST_JSON), b"kvs"),
    "gateway failed put": (post(b"/v3/kv/put", b'{"key":"YQ==","lease":5,"value":"%s"}' % VALUE), b"not found"),
    "gateway invalid JSON": (post(b"/v3/kv/put", b'{"value":"%s"]' % VALUE), b"invalid"),
    "gateway half a put": (get(b"/version") + post(b"/v3/kv/put", VALUE, MIB), b"etcdserver"),
    "gateway watch": (post(b"/v3/watch", WATCH_JSON), b"created"),
    "gateway keep-alive": (post(b"/v3/lease/keepalive", b'{"ID":%d}' % LEASE), b"TTL"),
    "gateway failed lock": (post(b"/v3/lock/lock", b'{"name":"YQ==","lease":5}'), b"not found"),
    "gateway lock timeout": (post(b"/v3/lock/lock", HELD_JSON).replace(b"Host", TIMEOUT + b"Host"), b"deadline"),
    "gateway list over HTTP/2": (post_http2(b"/v3/kv/range", LIST_JSON), b"kvs"),
    "gateway watch over HTTP/2": (post_http2(b"/v3/watch", WATCH_JSON), b"created"),
    "v2 missing key": (get(b"/v2/keys/a"), b"errorCode"),
    "v2 failed write": (post(b"/v2/keys/a?ttl=x", VALUE), b"errorCode"),
    "v2 conflict": (post(b"/v2/keys/a?prevValue=b", b"value=c").replace(b"POST", b"PUT"), b"errorCode"),
    "v2 watch": (get(b"/v2/keys/a?wait=true"), b"200"),
    "v2 stream": (get(b"/v2/keys/a?wait=true&stream=true"), b"200"),
    "list": (grpc(b"/etcdserverpb.KV/Range", LIST), bytes(100)),
    "failed put": (grpc(b"/etcdserverpb.KV/Put", pb.PutRequest(key=b"a", lease=5)), RESPONSE),
    "failed get": (grpc(b"/etcdserverpb.KV/Range", pb.RangeRequest(key=b"a", revision=1 << 40)), RESPONSE),
    "failed revoke": (grpc(b"/etcdserverpb.Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=5)), RESPONSE),
    "failed login": (grpc(b"/etcdserverpb.Auth/Authenticate", pb.AuthenticateRequest(name=b"a")), RESPONSE),
    "time to live": (grpc(b"/etcdserverpb.Lease/LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=LEASE)), RESPONSE),
    "keep-alive": (grpc(b"/etcdserverpb.Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=LEASE)), RESPONSE),
    "watch": (grpc(b"/etcdserverpb.Watch/Watch", pb.WatchRequest(create_request={"key": b"k"})), RESPONSE),
    "lock": (grpc(b"/v3lockpb.Lock/Lock", v3lock_pb2.LockRequest(name=b"a", lease=LEASE)), RESPONSE),
    "observe": (grpc(b"/v3electionpb.Election/Observe", v3election_pb2.LeaderRequest(name=b"held")), RESPONSE),
    "failed lock": (grpc(b"/v3lockpb.Lock/Lock", v3lock_pb2.LockRequest(name=b"a", lease=5)), RESPONSE),
}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("garbage")
    environment = {"PYTHONPATH": str(Path(__file__).with_name("site")), "OBJECT_COUNTS": str(folder / "counts")}
    with start_etcd_cluster(
        folder, 1, binaries=[ours_binary("etcd")], flags=["--enable-v2"], environment=environment, tls=True
    ) as running:
        with running.client() as client:
            client.lease.grant(3600, LEASE)
            client.kv.put(b"held/1", b"")
            for number in range(3):
                client.kv.put(b"k%d" % number, bytes(MIB))
        for call in CALLS.values():  # the first calls import modules and fill caches
            call_and_reset(running, *call)
        count_objects(running)
        yield running


def count_objects(cluster):
    path = cluster.folder / "counts"
    path.write_text("")
    os.kill(cluster.members[0].running.pid, signal.SIGWINCH)
    return Counter(wait_until(lambda: json.loads(path.read_text()), ignoring=ValueError))


def call_and_reset(cluster, request, expected):
    plain = socket.create_connection(("127.0.0.1", cluster.members[0].running.port), PATIENCE_SECONDS)
    plain.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    context = cluster.tls.context()
    context.set_alpn_protocols(["h2" if request.startswith(wire.PREFACE) else "http/1.1"])
    with context.wrap_socket(plain, server_hostname="127.0.0.1") as sock:
        sock.sendall(request)
        received = b""
        while expected not in received:
            piece = sock.recv(4096)
            assert piece, received
            received += piece


@pytest.mark.parametrize("name", CALLS)
def test_a_client_that_is_gone_leaves_no_objects(cluster, name):
    before = count_objects(cluster)

    for _ in range(REPEATS):
        call_and_reset(cluster, *CALLS[name])

    def find_left():
        grown = count_objects(cluster) - before
        return {kind: count for kind, count in grown.items() if count > REPEATS / 2 and kind not in KEPT}

    wait_until(lambda: not find_left(), lambda: f"the release of {find_left()}")


def test_a_websocket_does_not_keep_its_http_protocol(cluster):
    """The parser of the websockets library does wait for the collector."""
    before = count_objects(cluster)["GuardedHttp"]

    call_and_reset(cluster, get(b"/v3/watch", UPGRADE), b"101")

    wait_until(lambda: count_objects(cluster)["GuardedHttp"] <= before, "the release of the protocol")
