"""Any operation of the Python client may be cancelled, interrupted or closed at any point, and leaves nothing behind.

Leases last for ten minutes here, so a key that is left does not expire. A lease is renewed only by a thread or a task.
ETCDKIT_CLIENT_POINTS sets how many points of each operation are tried.
"""

import asyncio
import gc
import os
import stat
import sys
import threading
from contextlib import asynccontextmanager, suppress
from random import Random

import pytest

from etcdkit import AsyncClient, Client, EtcdError, put
from etcdkit.testing import EtcdServer
from tests.e2e.client.test_client_watches import is_in_finalizer
from tests.support.client_halves import done, enter, leave, listed
from tests.support.patience import PATIENCE_SECONDS, until, wait_until

pytestmark = pytest.mark.slow(order=5)

POINTS = int(os.environ.get("ETCDKIT_CLIENT_POINTS", "4"))
TTL = 600


@pytest.fixture(scope="module")
def server():
    with EtcdServer(flags=["--bcrypt-cost=4"]) as server:
        with server.client(timeout=PATIENCE_SECONDS) as client:
            client.auth.add_user("root", "secret")
            client.auth.grant_role("root", "root")
            client.auth.enable()
        yield server


def connect(half, server):
    return half(server.endpoint.replace("127.0.0.1", "localhost"), user="root:secret", timeout=PATIENCE_SECONDS)


@pytest.fixture(scope="module")
def judge(server):
    """Holds the lock "busy", and leads its election."""
    with connect(Client, server) as client:
        lease = client.grant_lease(100 * TTL)
        client.put(f"busy/{lease:x}", "", lease=lease)
        yield client


@asynccontextmanager
async def block(thing):
    entered = await enter(thing)
    try:
        yield entered
    finally:
        try:
            await leave(thing, sys.exception())
        except KeyboardInterrupt:
            with suppress(RuntimeError):  # Python may interrupt before `__exit__` has begun its work
                await leave(thing, sys.exception())
            raise


async def within(thing, use=lambda entered: None):
    async with block(thing) as entered:
        await done(use(entered))


async def keys(client):
    await done(client.put("k", "1"))
    await done(client.replace(await done(client.get("k")), "2"))
    await done(client.put_new("k", "3"))
    await done(client.txn().then(put("k1", ""), put("k2", "")).commit())
    assert len(await listed(client.scan("k", page=2))) == await done(client.count("k"))
    await done(client.read_all("k"))
    await done(client.delete("k1"))
    await done(client.remove("k2"))
    await done(client.delete_prefix("k"))


async def plain_lease(client):
    lease = await done(client.grant_lease(TTL))
    for step in (client.renew_lease, client.lease_time_left, client.revoke_lease):
        await done(step(lease))


async def job(client):
    queue = client.queue("queue", ttl=TTL)
    await done(queue.put("job"))
    await within(queue.take(), lambda job: job.finish())


async def bad_job(client):
    queue = client.queue("queue", ttl=TTL, attempts=1)
    await done(queue.put("job"))
    with suppress(ZeroDivisionError):
        await within(queue.take(), lambda job: 1 / 0)


async def follow(client):
    leaders = client.election("busy").follow()
    if isinstance(client, Client):
        next(leaders)
    else:
        await anext(leaders)
        await leaders.aclose()


async def operate(client):
    for step in (client.cluster.members, client.maintenance.status, client.maintenance.disarm, client.auth.users):
        await done(step())


OPERATIONS = {
    "keys": keys,
    "update": lambda client: done(client.update("counter", lambda old: "1")),
    "transact": lambda client: done(client.transact(lambda stm: stm.put("counter", "2"))),
    "plain lease": plain_lease,
    "lease": lambda client: within(client.lease(TTL), lambda lease: client.put("held/lease", "", lease=lease)),
    "lock": lambda client: within(client.lock("held", ttl=TTL)),
    "busy lock": lambda client: done(client.lock("busy", ttl=TTL).acquire(timeout=0.05)),
    "semaphore": lambda client: within(client.semaphore("held", 2, ttl=TTL)),
    "campaign": lambda client: within(client.election("held").campaign("a", ttl=TTL), lambda it: it.proclaim("b")),
    "follow": follow,
    "register": lambda client: within(client.register("held/service", "a", ttl=TTL), lambda it: it.update("b")),
    "job": job,
    "bad job": bad_job,
    "schedule": lambda client: within(client.queue("queue").schedule("yearly", "job", every=3e7)),
    "watch": lambda client: within(client.watch(prefix="busy/", since=1), lambda it: it.read(PATIENCE_SECONDS)),
    "mirror": lambda client: within(client.mirror("busy/"), lambda it: it.wait(it.revision)),
    "operate": operate,
    "snapshot": lambda client: done(client.maintenance.save_snapshot("snapshot.db")),
}


def open_sockets():
    found = set()
    for name in os.listdir("/dev/fd"):
        with suppress(OSError):
            if stat.S_ISSOCK((status := os.fstat(int(name))).st_mode):
                found.add((name, status.st_ino))
    return found


def has_no_new_sockets(before):
    if not open_sockets() <= before:
        gc.collect()
    return open_sockets() <= before


def has_no_keys(judge):
    return [judge.count(prefix) for prefix in ("held/", "queue/taken/", "busy/")] == [0, 0, 1]


def run_with_signal(operation, client, point, handler):
    """Call `handler` when a point is first reached. Return the points where Python can run signal handlers."""
    points = set()

    def profile(frame, event, _):
        module = frame.f_globals["__name__"]
        if event in ("call", "c_return") and module.startswith("etcdkit.") and frame.f_code.co_name != "<genexpr>":
            here = module, frame.f_lineno, event, frame.f_back.f_code.co_name
            if here not in points and not is_in_finalizer(frame):
                points.add(here)
                if here == point:
                    print("signal at", here)
                    handler(client)

    async def scenario():
        await operation(client)

    with suppress(StopIteration, KeyboardInterrupt):
        sys.setprofile(profile)
        try:
            scenario().send(None)  # with Client, nothing in it waits for a loop
        finally:
            sys.setprofile(None)
    return sorted(points)


def interrupt(client):
    raise KeyboardInterrupt


def call(client):
    with client.lock("held/handler", ttl=TTL):
        client.put("state", "stopping")


def close_in_thread(client):
    thread = threading.Thread(target=client.close)
    thread.start()
    thread.join(0.01)  # it may wait for this thread


# An interrupt may leave a socket or a file to the collector, and may hit a generator that is being discarded.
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
