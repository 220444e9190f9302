"""An embedded member that stops answers what it has accepted, and sends its clients elsewhere."""

import asyncio
from contextlib import asynccontextmanager, closing

import pytest

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.embed import drain
from etcdkit.pb import health_pb2, rpc_pb2, v3lock_pb2
from etcdkit.pb.rpc_table import RPC_BY_NAME
from etcdkit.transport.grpc.blocking import BlockingChannel
from etcdkit.transport.grpc.client_call import NEVER_SENT_TEXT
from tests.support.event_loop import run, until
from tests.support.harness import free_port, read_page
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.embed.embedded import PUT, RANGE, channel_to, running

pytestmark = pytest.mark.slow

PUT_MESSAGE = rpc_pb2.PutRequest(key=b"k").SerializeToString()
JSON_PUT = b'POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: 14\r\n\r\n{"key":"aw=="}'
V2_PUT = b"PUT /v2/keys/k?value=v HTTP/1.1\r\nHost: localhost\r\n\r\n"


@pytest.fixture(autouse=True)
def no_time_limit(monkeypatch):
    monkeypatch.setattr(drain, "DRAIN_SECONDS_MAX", 10 * PATIENCE_SECONDS)


@asynccontextmanager
async def http_to(endpoint):
    reader, writer = await asyncio.open_connection(*endpoint.split(":"))
    with closing(writer):
        yield reader, writer


@asynccontextmanager
async def draining(etcd):
    """Begin to stop the member; the block runs once its clients have been told."""
    async with channel_to(etcd.client_endpoints[0]) as idle:
        await idle.unary(PUT, PUT_MESSAGE)
        stopping = asyncio.create_task(etcd.stop())
        await until(lambda: not idle.is_connected)
    yield
    await asyncio.wait_for(stopping, PATIENCE_SECONDS)


def test_a_slow_grpc_call_is_answered_while_the_member_is_not_ready(tmp_path):
    metrics = f"http://127.0.0.1:{free_port()}"

    async def probe(path):
        return (await asyncio.to_thread(read_page, metrics + path, timeout=PATIENCE_SECONDS))[0]

    async def scenario():
        async with running(tmp_path, listen_metrics_urls=(metrics,)) as etcd:
            (endpoint,) = etcd.client_endpoints
            async with channel_to(endpoint) as channel:
                put = await channel.stream(PUT)
                health = await channel.stream(RPC_BY_NAME["Health/Watch"].path)
                await health.write(b"")
                await health.read()
                assert await probe("/readyz") == 200
                async with draining(etcd):
                    told = health_pb2.HealthCheckResponse.FromString(await health.read())
                    assert told.status == told.NOT_SERVING
                    assert [await probe(path) for path in ("/readyz", "/health", "/livez")] == [503, 503, 200]
                    with pytest.raises(ConnectionRefusedError):
                        await asyncio.open_connection(*endpoint.split(":"))
                    await asyncio.sleep(2 * drain.GRACE_SECONDS)
                    await put.write(PUT_MESSAGE)
                    assert rpc_pb2.PutResponse.FromString(await put.read()).header.revision == 3

    run(scenario())


@pytest.mark.parametrize("sent_bytes", [10, len(JSON_PUT) - 1], ids=["in the head", "in the body"])
def test_a_slow_http_request_is_answered(tmp_path, sent_bytes):
    async def scenario():
        async with running(tmp_path) as etcd, http_to(etcd.client_endpoints[0]) as (reader, writer):
            writer.write(JSON_PUT[:sent_bytes])
            async with draining(etcd):
                await asyncio.sleep(2 * drain.GRACE_SECONDS)
                writer.write(JSON_PUT[sent_bytes:])
                assert (await reader.read()).startswith(b"HTTP/1.1 200")

    run(scenario())


@pytest.mark.parametrize("put", [JSON_PUT, V2_PUT], ids=["gateway", "v2"])
def test_an_idle_http_connection_serves_one_more_request(tmp_path, monkeypatch, put):
    monkeypatch.setattr(drain, "GRACE_SECONDS", 10 * PATIENCE_SECONDS)

    async def scenario():
        async with running(tmp_path, enable_v2=True) as etcd, http_to(etcd.client_endpoints[0]) as (reader, writer):
            writer.write(put)
            assert b"Connection: close" not in await reader.readuntil(b"}}")
            async with draining(etcd):
                writer.write(put)
                response = await reader.readuntil(b"}}")
                assert b"HTTP/1.1 200" in response and b"Connection: close" in response

    run(scenario())


def test_a_request_that_never_ends_delays_the_stop_only_up_to_the_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(drain, "DRAIN_SECONDS_MAX", 0.05)

    async def scenario():
        async with running(tmp_path) as etcd, channel_to(etcd.client_endpoints[0]) as channel:
            put = await channel.stream(PUT)
            async with draining(etcd):
                with pytest.raises(EtcdError, match="server stopped"):
                    await put.read()

    run(scenario())


@pytest.mark.parametrize("method", ["Lock/Lock", "Election/Campaign"])  # their requests have the same first fields
@pytest.mark.parametrize("metadata", [[], [(b"hasleader", b"true")]], ids=["plain", "require-leader"])
def test_waiters_do_not_delay_the_stop_and_keep_their_place_unless_they_require_a_leader(tmp_path, method, metadata):
    async def lock(channel, lease):
        grant = rpc_pb2.LeaseGrantRequest(ID=lease, TTL=3600)
        await channel.unary(RPC_BY_NAME["Lease/LeaseGrant"].path, grant.SerializeToString())
        request = v3lock_pb2.LockRequest(name=b"lock", lease=lease)
        await channel.unary(RPC_BY_NAME[method].path, request.SerializeToString(), metadata=metadata)

    async def scenario():
        async with running(tmp_path, enable_v2=True) as etcd:
            (endpoint,) = etcd.client_endpoints
            async with channel_to(endpoint) as channel, http_to(endpoint) as (reader, writer):
                writer.write(b"GET /v2/keys/a%20b?wait=true HTTP/1.1\r\nHost: localhost\r\n\r\n")
                await reader.readline()
                await lock(channel, 1)
                waiting = asyncio.create_task(lock(channel, 2))
                await until(lambda: etcd.server.store.keys_total == 2)
                await asyncio.wait_for(etcd.stop(), PATIENCE_SECONDS)
                with pytest.raises(EtcdError) as caught:
                    await waiting
                assert caught.value.code == UNAVAILABLE
        async with running(tmp_path, enable_v2=True) as etcd, channel_to(etcd.client_endpoints[0]) as channel:
            found = await channel.unary(RANGE, rpc_pb2.RangeRequest(key=b"lock/2").SerializeToString())
            assert rpc_pb2.RangeResponse.FromString(found).count == (0 if metadata else 1)

    run(scenario())


def test_a_call_after_the_last_goaway_is_known_to_be_safe_to_retry(tmp_path):
    """A blocking client does not read while it is idle, so it sends before it sees any GOAWAY."""

    async def scenario():
        async with running(tmp_path) as etcd:
            with BlockingChannel(etcd.client_endpoints[0]) as channel:
                await asyncio.to_thread(channel.unary, PUT, PUT_MESSAGE)
                await etcd.stop()
                with pytest.raises(EtcdError, match=NEVER_SENT_TEXT):
                    await asyncio.to_thread(channel.unary, PUT, PUT_MESSAGE)

    run(scenario())
