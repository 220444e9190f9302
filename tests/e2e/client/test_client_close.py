"""After `close` has returned, no earlier operation connects or writes. A signal handler can use the client."""

import asyncio
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from etcdkit import AsyncClient, Closed, NotSent, Unreachable
from etcdkit.client.rpc import AsyncRpcClient
from etcdkit.testing import EtcdServer
from tests.client_halves import HALVES, beside, block, done, in_loop, in_thread, until_count
from tests.e2e.client.test_client_endings import open_sockets
from tests.patience import PATIENCE_SECONDS, until
from tests.reference import free_port


@pytest.fixture(scope="module")
def server():
    with EtcdServer() as server:
        yield server


@pytest.fixture(params=HALVES)
def client(request, server):
    return HALVES[request.param](server.endpoint, timeout=PATIENCE_SECONDS)


@pytest.mark.parametrize(("half", "start"), [("sync", in_thread), ("async", asyncio.create_task)])
def test_a_write_that_waits_for_a_member_ends(half, start, caplog):
    client = HALVES[half](f"127.0.0.1:{free_port()}", timeout=PATIENCE_SECONDS)

    async def write():
        with pytest.raises(NotSent, match="the client was closed"):
            await done(client.put("a", "1"))

    async def scenario():
        writing = start(write())
        await until(lambda: "connection refused" in caplog.text)
        await done(client.close())
        await writing

    asyncio.run(scenario())


@in_loop
async def test_an_update_ends_between_its_read_and_its_write(client):
    async def change(old):
        await client.close()
        return "1"

    with pytest.raises(NotSent, match="the client was closed"):
        await done(
            client.update("never", change if isinstance(client, AsyncClient) else lambda _: client.close() or "")
        )
    assert await done(client.get("never")) is None


@in_loop
async def test_a_block_inside_an_update_does_not_end_it(client):
    def change(old):
        with client:
            return str(client.count("absent/"))

    async def change_async(old):
        async with client:
            return str(await client.count("absent/"))

    sockets = open_sockets()
    async with block(client):
        written = await done(client.update("nested", change_async if isinstance(client, AsyncClient) else change))
        assert (await done(client.get("nested"))) == written

    await until(lambda: open_sockets() <= sockets)


def test_the_end_of_a_block_in_another_thread_ends_an_update(server):
    client = server.client(timeout=PATIENCE_SECONDS)

    def leave_block():
        with client:
            return "1"

    with ThreadPoolExecutor() as threads, pytest.raises(NotSent, match="the client was closed"):
        client.update("never", lambda _: threads.submit(leave_block).result())


@in_loop
async def test_close_returns_after_the_clean_up_of_a_waiter(client, server, monkeypatch):
    async def wait():
        with pytest.raises(Closed if isinstance(client, AsyncClient) else (Closed, Unreachable)):
            await done(client.lock("busy", ttl=600).acquire())

    for module in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{module}.hold.GIVE_UP_SECONDS", PATIENCE_SECONDS)
    with server.client(timeout=PATIENCE_SECONDS) as judge:
        lease = judge.grant_lease(600)
        judge.put(f"busy/{lease:x}", "", lease=lease)
        sockets, waiting = open_sockets(), beside(client, wait())
        await until_count(judge, "busy/", 2)
        await done(client.close())
        assert judge.count("busy/") == 1
        await waiting
        await asyncio.get_running_loop().shutdown_default_executor()
        await until(lambda: open_sockets() <= sockets)
        judge.revoke_lease(lease)


def test_a_close_in_one_event_loop_leaves_the_requests_of_another_alone(server):
    async def scenario():
        async def change(old):
            await in_thread(client.close())
            return "1"

        async with server.async_client(timeout=PATIENCE_SECONDS) as client, client.watch("shared") as changes:
            assert await client.update("shared", change) == (await changes.read(PATIENCE_SECONDS)).kv

    asyncio.run(scenario())


def test_the_thin_client_connects_again_for_a_later_call(server):
    async def scenario():
        client = AsyncRpcClient([server.endpoint], command_timeout=PATIENCE_SECONDS)
        for _ in range(2):
            async with client:
                assert (await client.kv.put(b"a")).header.revision

    asyncio.run(scenario())


def test_a_handler_releases_a_lock_while_a_call_waits(server):
    def handler(*_):
        server.member.resume()
        lock.release()

    with server.client(timeout=PATIENCE_SECONDS) as client:
        lock = client.lock("job", ttl=600)
        lock.acquire()
        previous = signal.signal(signal.SIGTERM, handler)
        server.member.pause()
        timer = threading.Timer(0.2, signal.pthread_kill, (threading.get_ident(), signal.SIGTERM))
        timer.start()
        try:
            revision = client.put("a", "1", timeout=None)
        finally:
            timer.join()
            signal.signal(signal.SIGTERM, previous)
        assert client.get("a").mod_revision == revision and client.count("job/") == 0
