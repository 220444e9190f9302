"""The rules of closing, from `client/aio/lifecycle.py`. A signal handler can use the client."""

import asyncio
import gc
import signal
import subprocess
import sys
import threading
import time
import weakref
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from etcdkit import AsyncClient, Client, Closed, NotSent, Unreachable
from etcdkit.client.rpc import AsyncRpcClient
from etcdkit.testing import EtcdServer
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.e2e.client.endings import open_sockets, within
from tests.support.client_halves import HALVES, beside, block, done, enter, in_loop, in_thread, leave, until_count
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS, until

pytestmark = pytest.mark.slow(order=5)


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
    await done(client.update("without outer block", change_async if isinstance(client, AsyncClient) else change))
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


@in_loop
async def test_only_the_last_block_closes(client):
    async def visit():
        async with block(client):
            await done(client.put("visited", "1"))

    async with block(client):
        changes = await enter(client.watch("visited"))
        for start in (done, lambda visit: beside(client, visit), in_thread):
            await start(visit())
            assert (await done(changes.read(PATIENCE_SECONDS))).kv.text == "1"
    with pytest.raises(Closed):
        await done(changes.read(0))


@in_loop
async def test_a_block_that_begins_just_before_the_close_of_another_is_spared(client):
    close, watches = client.close, []

    def extended():
        client.__enter__()
        watches.append(client.watch("late").__enter__())
        close()

    async def extended_async():
        await enter(client)
        watches.append(await enter(client.watch("late")))
        await close()

    async with block(client):
        client.close = extended_async if isinstance(client, AsyncClient) else extended
    del client.close
    await done(client.put("late", "1"))
    assert (await done(watches[0].read(PATIENCE_SECONDS))).kv.text == "1"


def test_a_call_that_begins_while_close_runs_is_spared(server, monkeypatch):
    def begin_calls_first():
        later.extend([thread.submit(lambda: client.rpc).result(), client.watch("during").__enter__()])
        disconnect()

    with server.client(timeout=PATIENCE_SECONDS) as client, ThreadPoolExecutor(1) as thread:
        thread.submit(client.get, "during").result()
        later, disconnect = [], client._connections.close
        with monkeypatch.context() as patch:
            patch.setattr(client._connections, "close", begin_calls_first)
            client.close()
        rpc, changes = later
        thread.submit(rpc.kv.put, b"during", b"1").result()
        assert changes.read(PATIENCE_SECONDS).kv.text == "1"


def test_the_last_block_of_one_event_loop_leaves_the_waits_in_another_block_alone(server):
    async def scenario():
        async with server.async_client(timeout=PATIENCE_SECONDS) as client:
            async with client.lock("loops", ttl=600):
                waiting = asyncio.create_task(within(client.lock("loops", ttl=600)))
                await asyncio.sleep(0)
                other_loop = threading.Thread(target=asyncio.run, args=(within(client),))
                other_loop.start()
                other_loop.join()
                await asyncio.wait({waiting}, timeout=0.1)
            await waiting

    asyncio.run(scenario())


@in_loop
async def test_close_ends_a_wait_for_the_same_lock_object(client):
    async with block(client.lock("same", ttl=600)) as lock:
        waiting = beside(client, within(lock))
        await until(lambda: len(lock._turns._queue) == 2)
        await done(client.close())
        with pytest.raises(Closed):
            await asyncio.wait_for(waiting, PATIENCE_SECONDS)


@in_loop
async def test_what_is_held_needs_no_connection_that_close_can_end(client, server, monkeypatch):
    for module in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{module}.lease.KEEP_ALIVES_PER_TTL", 6000)
    with server.client(timeout=PATIENCE_SECONDS) as judge:
        async with block(client.lock("kept", ttl=600)) as lock, block(client.register("kept/service", "", ttl=600)):
            await done(client.close())
            for name in ("current", "watch"):
                monkeypatch.setattr(client._connections, name, lambda *_: pytest.fail("the next close could end it"))
            closed_at = time.monotonic()
            await until(lambda: lock.lost.expires_at > closed_at + 600)
            judge.delete("kept/service")
            await until_count(judge, "kept/", 2)
            assert not lock.lost.is_set()
        await until_count(judge, "kept/", 0)


@in_loop
async def test_a_release_outlasts_many_closes(client, server, monkeypatch):
    for module in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{module}.lifecycle.END_SECONDS", 0)
    lock = await enter(client.lock("released", ttl=600))
    await done(client.close())  # the release must connect first
    server.member.pause()
    try:
        releasing = beside(client, leave(lock))
        for _ in range(3):
            await asyncio.sleep(0.25)
            await done(client.close())
    finally:
        server.member.resume()
    await releasing
    await until_count(client, "released/", 0)


@in_loop
async def test_a_call_that_close_ends_is_no_failure_of_its_member(client, server):
    async def read():
        await done(client.get("a"))
        server.member.pause()
        is_paused.set()
        with suppress(NotSent):
            await done(client.get("a"))

    is_paused = threading.Event()
    reading = beside(client, read())
    try:
        await until(is_paused.is_set)
        while not (await asyncio.wait({reading}, timeout=0.05))[0]:
            await done(client.close())
    finally:
        server.member.resume()
    assert not client.options.setbacks


@pytest.mark.parametrize("client", ["async"], indirect=True)
@in_loop
async def test_a_block_in_another_event_loop_leaves_a_holder_on_its_connection(client, monkeypatch):
    async with client, client.lock("stays", ttl=600):
        monkeypatch.setattr(client._spare._connections, "current", lambda *_: pytest.fail("it connects again"))
        await in_thread(within(client))


@in_loop
async def test_a_wait_for_the_same_lock_object_does_not_poll(client, monkeypatch):
    async with block(client), block(client.lock("idle", ttl=600)) as lock:
        waits, wait_for = {}, type(lock.lost).wait_for

        def record(flag, seconds):
            waits[flag] = seconds
            return wait_for(flag, seconds)

        monkeypatch.setattr(type(lock.lost), "wait_for", record)
        waiting = beside(client, within(lock))
        await until(lambda: list(lock._turns._queue.values())[-1] in waits)
        seconds = waits[list(lock._turns._queue.values())[-1]]
        await done(client.close())
        with pytest.raises(Closed):
            await waiting
    assert seconds is None and not client._lifecycle.wakers


@pytest.mark.parametrize("ending", ["release", "wait", "second registration"])
@pytest.mark.parametrize("client", ["async"], indirect=True)
@in_loop
async def test_a_revocation_that_fails_ends_soon_after_a_close(client, server, monkeypatch, ending):
    for name in ("lease.END_SECONDS", "hold.GIVE_UP_SECONDS"):
        monkeypatch.setattr(f"etcdkit.client.aio.{name}", 0.05)
    tasks = asyncio.all_tasks()
    held = await enter(client.lock("wait", ttl=600) if ending == "wait" else client.register(ending, "", ttl=600))
    if ending == "wait":
        waiting = asyncio.create_task(within(client.lock("wait", ttl=600)))
        await until_count(client, "wait/", 2)
    elif ending == "second registration":
        first = held._hold
        await client.close()
        first.lost.set()
        await until(lambda: held._hold is not first)
    server.member.pause()
    try:
        await leave(held)
        await client.close()
        await until(lambda: asyncio.all_tasks() <= tasks)
    finally:
        server.member.resume()
    assert ending != "wait" or isinstance(waiting.exception(), Closed)


@in_loop
async def test_an_earlier_close_does_not_limit_the_retries_of_a_release(client, monkeypatch):
    def fail_at_first(*arguments):
        if next(failures, False):
            return asyncio.sleep(0, False) if isinstance(client, AsyncClient) else False
        return revoke(*arguments)

    for module in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{module}.lease.RETRY_SECONDS", 0)
    async with block(client):
        async with block(client.lease(ttl=600)) as lease:
            await done(client.put("retried", "", lease=lease))
            await done(client.close())
            failures, revoke = iter([True] * 3), lease._revoke
            lease._revoke = fail_at_first
        await until_count(client, "retried", 0)


@in_loop
async def test_a_patch_of_close_sees_only_the_programs_client(client, monkeypatch):
    closed, close = [], type(client).close
    monkeypatch.setattr(type(client), "close", lambda self: closed.append(self) or close(self))
    async with block(client):
        await within(client.lock("patched", ttl=600))
    assert closed == [client]


def test_a_subclass_may_extend_close(server):
    class Counting(Client):
        closes = 0

        def close(self):
            self.closes += 1
            super().close()

    sockets, client = open_sockets(), Counting(server.endpoint, timeout=PATIENCE_SECONDS)
    rpc = client.rpc
    for count in (1, 2):
        with client, client:
            rpc.maintenance.status()
        assert client.closes == count and open_sockets() <= sockets


def test_a_block_ends_without_an_event_loop(server):
    client = asyncio.run(enter(server.async_client()))
    with pytest.raises(StopIteration):
        leave(client).send(None)


WAITER = """
import os, sys, threading, time
from etcdkit import Client, EtcdError
from etcdkit.client.sync import lifecycle
lifecycle.END_SECONDS = 1e6
client = Client(sys.argv[1], namespace=f"{os.getpid()}/", timeout=None)
lease = client.grant_lease(600)
client.put(f"lock/{lease:x}", "", lease=lease)
waiter = threading.Thread(target=client.lock("lock", ttl=600).acquire, daemon=True)
waiter.start()
while client.count("lock/") < 2:
    time.sleep(0.01)
"""
# These libraries run a signal handler in their hub, as they do a timer.
WITHOUT_WAITING = {
    "gevent": f"""
import gevent.monkey; gevent.monkey.patch_all()
{WAITER}
gevent.get_hub().loop.run_callback(client.close)
threading.excepthook = lambda failure: print("ended" if isinstance(failure.exc_value, EtcdError) else failure)
waiter.join()
""",
    "eventlet": f"""
import eventlet; eventlet.monkey_patch()
{WAITER}
eventlet.hubs.get_hub().schedule_call_global(0, client.close)
threading.excepthook = lambda failure: print("ended" if isinstance(failure.exc_value, EtcdError) else failure)
waiter.join()
""",
    "fork": f"""
{WAITER}
if not os.fork():
    client.close()
    print("ended", flush=True)
    os._exit(0)
os.wait()
""",
    "exit": f"""
{WAITER}
def hold(client, write=os.write):
    try:
        with client.lock("at exit", ttl=600), client:
            yield
    finally:
        write(1, b"still held" if client.count("at exit/") else b"ended")
holding = hold(client)
next(holding)
""",
}


@pytest.mark.parametrize("place", WITHOUT_WAITING)
def test_close_neither_raises_nor_hangs_where_it_cannot_wait(server, place):
    endpoint = server.endpoint.replace("127.0.0.1", "localhost") if place == "exit" else server.endpoint
    command = [sys.executable, "-Wignore", "-c", WITHOUT_WAITING[place], endpoint]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    assert (result.returncode, result.stdout.strip(), result.stderr) == (0, "ended", "")


def test_a_connection_that_another_thread_has_ended_goes_without_a_warning(server, recwarn):
    """Its own thread may never use the client again, and the collector frees a cycle in any order."""
    channel = BlockingChannel(server.endpoint)
    channel.connect()
    socket_left = weakref.ref(channel._sock)
    channel.interrupt()
    finalizers = weakref.getweakrefcount(channel)
    channel.interrupt()  # as each later `close` does
    assert weakref.getweakrefcount(channel) == finalizers

    del channel
    gc.collect()
    gc.collect()

    assert socket_left() is None and not recwarn.list


def test_a_loop_that_was_closed_with_a_held_lock_is_freed(server):
    """In a process of its own, because asyncio warns about the tasks that were not cancelled."""
    program = f"""
import asyncio, gc, weakref
from etcdkit import AsyncClient

client, loop = AsyncClient({server.endpoint!r}, timeout={PATIENCE_SECONDS}), asyncio.new_event_loop()
lock = client.lock("abandoned")
loop.run_until_complete(lock.acquire())
loop.close()
left = weakref.ref(loop)
del loop, lock

async def go_on():
    async with client, client.lock("next"):
        pass

asyncio.run(go_on())
gc.collect()
gc.collect()
print(left())
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True, timeout=PATIENCE_SECONDS) == "None\n"
