"""The operations of a client, a signal at any point of them, and checks that they leave nothing behind."""

import os
import stat
import sys
from contextlib import asynccontextmanager, suppress
from traceback import walk_stack

from etcdkit import Client, put
from tests.support.client_halves import done, enter, leave, listed
from tests.support.patience import PATIENCE_SECONDS


def is_in_finalizer(frame):
    """The collector may run one at any time, and Python passes no exception from there to the reader."""
    return any(each.f_code.co_name == "__del__" for each, _ in walk_stack(frame))


POINTS = int(os.environ.get("ETCDKIT_CLIENT_POINTS", "4"))
TTL = 600


def connect(half, server):
    return half(server.endpoint.replace("127.0.0.1", "localhost"), user="root:secret", timeout=PATIENCE_SECONDS)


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
