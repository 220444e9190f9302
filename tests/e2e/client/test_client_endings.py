"""Any operation of the Python client may be cancelled, interrupted or closed at any point, and leaves nothing behind.

Leases last for ten minutes here, so a key that is left does not expire. A lease is renewed only by a thread or a task.
ETCDKIT_CLIENT_POINTS sets how many points of each operation are tried.
"""

import asyncio
import gc
import threading
from contextlib import suppress
from random import Random

import pytest

from etcdkit import AsyncClient, Client, EtcdError
from tests.e2e.client.endings import (
    OPERATIONS,
    POINTS,
    TTL,
    connect,
    has_no_keys,
    interrupt,
    open_sockets,
    run_with_signal,
)
from tests.support.patience import until, wait_until

pytestmark = pytest.mark.slow(order=5)


def has_no_new_sockets(before):
    if not open_sockets() <= before:
        gc.collect()
    return open_sockets() <= before


def call(client):
    with client.lock("held/handler", ttl=TTL):
        client.put("state", "stopping")


def close_in_thread(client):
    thread = threading.Thread(target=client.close)
    thread.start()
    thread.join(0.01)  # it may wait for this thread


# An interrupt may leave a socket or a file to the collector, and may hit a generator that is being discarded.
@pytest.mark.sample
@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore:(?s).*KeyboardInterrupt")
@pytest.mark.parametrize("handler", [interrupt, call, Client.close, close_in_thread])
@pytest.mark.parametrize("name", OPERATIONS)
def test_a_signal_at_any_point(server, judge, name, handler, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    threads, sockets = set(threading.enumerate()), open_sockets()
    for _ in range(2):  # the first run also imports modules
        with connect(Client, server) as client:
            points = run_with_signal(OPERATIONS[name], client, None, None)
    # Most points are in the transport, but the recipes have more to lose.
    random = Random(name + handler.__name__)
    points.sort(key=lambda point: random.expovariate(10 if ".sync." in point[0] else 1))
    for point in points[:POINTS]:
        with connect(Client, server) as client:
            with suppress(() if handler in (interrupt, call) else EtcdError):
                run_with_signal(OPERATIONS[name], client, point, handler)
            wait_until(lambda: set(threading.enumerate()) <= threads, "all threads have ended", pause_seconds=0.002)
            wait_until(lambda: has_no_keys(judge), "no key is left")
            call(client)
        wait_until(lambda: has_no_new_sockets(sockets), "all sockets are closed")


class Steps:
    """Awaits a coroutine. Calls `act` when that begins its nth wait, or with `is_late` just before it continues."""

    def __init__(self, coroutine, point=None, act=None, is_late=False):
        self.coroutine, self.point, self.act, self.is_late = coroutine, point, act, is_late

    def __await__(self):
        waits, error = 0, None
        while True:
            try:
                future = self.coroutine.throw(error) if error else self.coroutine.send(None)
            except StopIteration:
                return waits
            if waits == self.point and self.is_late and future is not None:
                future.add_done_callback(lambda _: self.act())
            elif waits == self.point:
                self.act()
            waits, error = waits + 1, None
            try:
                yield future
            except BaseException as thrown:
                error = thrown


@pytest.mark.parametrize("ending", ["cancel", "cancel repeatedly", "close"])
@pytest.mark.parametrize("name", OPERATIONS)
def test_a_task_ends_at_any_wait(server, judge, name, ending, tmp_path, monkeypatch):
    async def attempt(point, is_late):
        def act():
            if ending == "close":
                closings.append(asyncio.create_task(client.close()))
            elif task.cancel() and ending == "cancel repeatedly":  # as anyio does
                asyncio.get_running_loop().call_soon(act)

        sockets, closings = open_sockets(), []
        async with connect(AsyncClient, server) as client:
            task = asyncio.ensure_future(Steps(OPERATIONS[name](client), point, act, is_late))
            with suppress(EtcdError if ending == "close" else asyncio.CancelledError):
                await task
            await asyncio.gather(*closings)
            await until(lambda: len(asyncio.all_tasks()) == 1)
            await until(lambda: has_no_keys(judge))
            await OPERATIONS["lock"](client)
        await until(lambda: open_sockets() <= sockets)

    async def scenario():
        async with connect(AsyncClient, server) as client:
            points = [(at, is_late) for at in range(await Steps(OPERATIONS[name](client))) for is_late in (False, True)]
        for point in Random(name + ending).sample(points, min(POINTS, len(points))):
            print("at", point)
            await attempt(*point)

    monkeypatch.chdir(tmp_path)
    asyncio.run(scenario())
