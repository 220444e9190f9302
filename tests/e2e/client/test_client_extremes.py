"""The Python client with more streams than its first connection takes, and with very large timeouts."""

import asyncio
import math
import sys
from contextlib import AsyncExitStack, suppress

import pytest

from etcdkit import AsyncClient
from etcdkit.client.rpc import aio_pool
from etcdkit.testing import EtcdServer
from tests.support.client_halves import HALVES, beside, block, done, until_count
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture(scope="module")
def server():
    with EtcdServer() as server:
        yield server


class Proxy:
    """Relays its first connection. The others suffer from `fault`: "closed", "silent" or None."""

    def __init__(self, endpoint):
        self.port = int(endpoint.rpartition(":")[2])
        self.fault = None
        self.connections = 0

    async def relay(self, reader, writer):
        self.connections += 1
        is_first = self.connections == 1
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self.port)
        with suppress(asyncio.CancelledError):
            await asyncio.gather(self.copy(reader, far_writer, is_first), self.copy(far_reader, writer, is_first))

    async def copy(self, reader, writer, is_first):
        with suppress(OSError, asyncio.CancelledError):
            while data := await reader.read(65536):
                if is_first or not self.fault:
                    writer.write(data)
                elif self.fault == "closed":
                    break
        writer.close()


async def fill_first_connection(stack, proxy):
    listener = await asyncio.start_server(proxy.relay, "127.0.0.1", 0)
    stack.callback(listener.close)
    client = AsyncClient(f"127.0.0.1:{listener.sockets[0].getsockname()[1]}", timeout=PATIENCE_SECONDS)
    await stack.enter_async_context(client)
    for _ in range(aio_pool.SHARED_STREAMS_MAX):
        await stack.enter_async_context(client.watch("a"))
    return client, listener


@pytest.mark.parametrize("was_connected", [False, True])
@pytest.mark.parametrize("fault", ["refused", "closed", "silent"])
def test_a_lease_is_renewed_while_overflow_connections_fail(server, fault, was_connected):
    async def scenario():
        async with AsyncExitStack() as stack:
            proxy = Proxy(server.endpoint)
            client, listener = await fill_first_connection(stack, proxy)
            renewal = stack.enter_context(client.rpc.lease.renewal(await client.grant_lease(600)))
            if was_connected:
                await renewal.renew(PATIENCE_SECONDS)
                assert proxy.connections == 2
            proxy.fault = "silent" if fault == "silent" else "closed"
            if fault == "refused":
                listener.close()
            assert (await renewal.renew(14)).TTL > 0  # before pings would find the silence

    asyncio.run(scenario())


def test_overflow_connections_are_tried_again_later(server, monkeypatch):
    async def scenario():
        async with AsyncExitStack() as stack:
            proxy = Proxy(server.endpoint)
            client, _ = await fill_first_connection(stack, proxy)
            for proxy.fault in ("closed", None):
                watch = await stack.enter_async_context(client.watch("a"))
                is_on_first = watch._watcher._stream.channel is client.rpc._pool.find_ready(0).channel
                assert is_on_first == bool(proxy.fault)

    monkeypatch.setattr(aio_pool, "OVERFLOW_AVOID_SECONDS", 0)
    monkeypatch.setattr(aio_pool, "OVERFLOW_DIAL_SECONDS", PATIENCE_SECONDS)
    asyncio.run(scenario())


@pytest.mark.parametrize("seconds", [2**32 / 1000, 1e10, sys.maxsize, sys.float_info.max, math.inf])
@pytest.mark.parametrize("half", HALVES)
def test_a_very_large_timeout_is_no_limit(server, half, seconds):
    async def take(lock):
        assert await done(lock.acquire(timeout=seconds))
        await done(lock.release())

    async def scenario():
        async with block(HALVES[half]([server.endpoint] * 2, timeout=seconds)) as client:
            async with block(client.watch("k")) as changes, block(client.mirror("k")) as mirror:
                written = await done(client.update("k", lambda old: "v", timeout=seconds))
                assert (await done(changes.read(seconds))).kv == written == await done(client.get("k"))
                await done(mirror.wait(written.mod_revision, timeout=seconds))
            async with block(client.lock("lock", ttl=600)) as lock:
                waiters = [beside(client, take(each)) for each in (lock, client.lock("lock", ttl=600))]
                await until_count(client, "lock/", 2)
            await asyncio.gather(*waiters)
            await done(client.queue("queue").put("job"))
            async with block(client.queue("queue", ttl=600).take(timeout=seconds)) as job:
                assert job.text == "job"
            assert await done(client.renew_lease(await done(client.grant_lease(600)))) > 0

    asyncio.run(scenario())
