"""Every public object of both clients in every state: it works, or raises an error that says what to do."""

import asyncio
import os
import re
import signal
import traceback
from contextlib import nullcontext

import pytest

from etcdkit import AsyncClient, LeaseLost, put
from tests.support.client_halves import HALVES, beside, block, done, enter, in_thread, leave
from tests.support.patience import PATIENCE_SECONDS, until

pytestmark = pytest.mark.medium

TTL = 600
WORKS = "works"


# -- the objects: how each is made, and a use that fails unless it does its job


async def use_holder(client, holder):
    assert await done(client.txn().when(holder.is_held).then(put("fenced", "1")).commit())


async def use_election(client, leadership):
    await done(leadership.proclaim("ready"))
    assert (await done(client.election("it").leader())).text == "ready"


async def use_lease(client, lease):
    await done(client.put("it/leased", "1", lease=lease))
    assert (await done(client.get("it/leased"))).lease == lease.id != 0


async def use_registration(client, registration):
    assert registration.is_registered == (await done(client.get("it/a")) is not None)


async def use_job(client, job):
    assert job.text == "work"
    await use_holder(client, job)


async def use_watch(client, watch):
    revision = await done(client.put("seen/a", "1"))
    while (await done(watch.read(PATIENCE_SECONDS))).kv.mod_revision < revision:
        pass


async def use_mirror(client, mirror):
    revision = await done(client.put("seen/a", "1"))
    await done(mirror.wait(revision, PATIENCE_SECONDS))
    assert mirror["a"].mod_revision >= revision


async def use_txn(client, txn):
    assert (await done(txn.commit())).results == [None]


async def use_client(client, same):
    revision = await done(same.put("other", "1"))
    assert (await done(same.get("other"))).mod_revision >= revision


class WithoutBlock:
    """For an object that has no block."""

    def __init__(self, thing):
        self.commit = thing.commit

    def __enter__(self):
        return self

    def __exit__(self, *details):
        pass


OBJECTS = {
    "lock": (lambda client: client.lock("it", ttl=TTL), use_holder),
    "election": (lambda client: client.election("it").campaign("a", ttl=TTL), use_election),
    "semaphore": (lambda client: client.semaphore("it", 1, ttl=TTL), use_holder),
    "lease": (lambda client: client.lease(TTL), use_lease),
    "registration": (lambda client: client.register("it/a", "here", ttl=TTL), use_registration),
    "job": (lambda client: client.queue("queue", ttl=TTL).take(), use_job),
    "watch": (lambda client: client.watch(prefix="seen/", since=client.first_revision), use_watch),
    "mirror": (lambda client: client.mirror("seen/"), use_mirror),
    "txn": (lambda client: WithoutBlock(client.txn().then(put("other", "1"))), use_txn),
    "client": (lambda client: client, use_client),
}


# -- the states


async def not_entered(client, thing, use):
    await use(client, thing)


async def entered_twice(client, thing, use):
    async with block(thing) as outer:
        try:
            async with block(thing) as inner:
                await use(client, inner)
        finally:
            await use(client, outer)


async def used_again(client, thing, use):
    for _ in range(3):
        async with block(thing) as entered:
            await use(client, entered)
            assert not (hasattr(entered, "lost") and entered.lost.is_set())
        assert await done(client.count("it/")) == 0


async def shared(client, thing, use):
    """One enters it, and another thread or task uses it."""
    async with block(thing) as entered:
        await beside(client, use(client, entered))
        await use(client, entered)


async def left_elsewhere(client, thing, use):
    await use(client, await enter(thing))
    await beside(client, leave(thing))
    assert await done(client.count("it/")) == 0


async def other_loop(client, thing, use):
    async with block(thing) as entered:
        try:
            await in_thread(use(client, entered))
        finally:
            await use(client, entered)


async def forked(client, thing, use):
    """The child uses it and leaves its block, which changes nothing for the parent."""

    async def child():
        try:
            await use(client, entered)
        finally:
            await leave(thing)
            await done(client.close())

    async with block(thing) as entered:
        outcome = await in_fork(child)
        await use(client, entered)
        assert not (hasattr(entered, "lost") and entered.lost.is_set())
    if outcome != WORKS:
        raise InChild(outcome)


async def client_closed(client, thing, use):
    async with block(thing) as entered:
        await done(client.close())
        if hasattr(entered, "error"):
            await until(lambda: entered.error is not None)
        await use(client, entered)
    assert await done(client.count("it/")) == 0


async def after_block(client, thing, use):
    async with block(thing) as entered:
        pass
    if hasattr(entered, "is_held"):
        assert entered.lost.is_set() and not await done(client.txn().when(entered.is_held).commit())
    if use not in (use_holder, use_job):
        await use(client, entered)


class InChild(Exception):
    """What a forked process has raised, as text."""


async def in_fork(work):
    reading, writing = os.pipe()
    child = os.fork()
    if not child:
        try:
            signal.alarm(int(PATIENCE_SECONDS))
            os.write(writing, outcome_of(work).encode())
        finally:
            os._exit(0)
    os.close(writing)
    with open(reading) as pipe:
        outcome = await asyncio.to_thread(pipe.read)
    os.waitpid(child, 0)
    return outcome


def outcome_of(work):
    try:
        asyncio.run(work())
    except InChild as error:
        return str(error)
    except AssertionError:
        return traceback.format_exc()
    except Exception as error:
        return f"{type(error).__name__}: {error}"
    return WORKS


# -- the table: all that is not in it works

NEVER_HELD = "RuntimeError: it was never held: use it in its block, or after acquire"
NOT_REENTRANT = "RuntimeError: the lock is not reentrant.*take it only once"
ONE_BLOCK = "RuntimeError: a job has one block: call queue.take"
MIRROR_CLOSED = "Closed: the mirror is closed: read it in its block"
REFUSED = {
    not_entered: {
        "lock": NEVER_HELD,
        "election": NEVER_HELD,
        "semaphore": "RuntimeError: the caller has no slot.*use it in its block, or after acquire",
        "lease": "RuntimeError: the lease has not begun: use it in the block.*or take client.grant_lease",
        "job": "RuntimeError: no job is taken yet: use it in the block",
        "mirror": "RuntimeError: the mirror has not begun: read it in the block",
    },
    entered_twice: {
        "lock": NOT_REENTRANT,
        "election": NOT_REENTRANT,
        "semaphore": "RuntimeError: the caller is in the blocks of all slots.*leave one first",
        "lease": "RuntimeError: the lease is in a block already.*make a new one",
        "registration": "RuntimeError: the registration is in a block already.*only once",
        "job": ONE_BLOCK,
        "watch": "RuntimeError: the watch is in a block already.*make a new one",
        "mirror": "RuntimeError: the mirror is in a block already.*make one",
    },
    used_again: {"job": ONE_BLOCK, "watch": "Closed: the watch is closed: make a new one.*since="},
    shared: {},
    left_elsewhere: {},
    other_loop: {"async watch": "RuntimeError: the watch belongs to another event loop: make a new one"},
    forked: {"watch": "EtcdError: the watch belongs to the parent process: make a new one"},
    client_closed: {"watch": "Closed: the watch is closed", "mirror": MIRROR_CLOSED},
    after_block: {
        "election": "LeaseLost: ",
        "lease": "LeaseNotFound: ",
        "watch": "Closed: the watch is closed",
        "mirror": MIRROR_CLOSED,
    },
}


@pytest.fixture(params=HALVES)
def half(request):
    return request.param


@pytest.fixture
def client(half, etcd_server, request):
    return HALVES[half](etcd_server.endpoint, namespace=f"{request.node.name}/", timeout=PATIENCE_SECONDS)


@pytest.mark.slow
@pytest.mark.parametrize("state", REFUSED, ids=lambda state: state.__name__)
@pytest.mark.parametrize("name", OBJECTS)
def test_it_works_or_says_what_to_do(client, half, name, state):
    make, use = OBJECTS[name]

    async def scenario():
        try:
            if name == "job":
                await done(client.queue("queue").put("work"))
            client.first_revision = await done(client.put("first", "1"))
            await state(client, make(client), use)
        finally:
            await done(client.close())

    expected = REFUSED[state].get(f"{half} {name}", REFUSED[state].get(name, WORKS))
    outcome = outcome_of(scenario)
    assert re.match(expected, outcome), outcome


@pytest.mark.parametrize("name", ["lock", "election", "semaphore", "lease", "registration", "mirror"])
def test_one_object_serves_one_event_loop_after_the_other(client, name):
    make, use = OBJECTS[name]
    thing = make(client)

    async def whole_block():
        async with block(thing) as entered:
            await use(client, entered)

    asyncio.run(whole_block())
    asyncio.run(whole_block())
    entered = asyncio.run(enter(thing))
    if name == "mirror":
        asyncio.run(use(client, entered))
    elif name != "registration":
        assert entered.lost.is_set() == isinstance(client, AsyncClient), "nothing renews it after the end of its loop"

    async def end():
        is_lost = name in ("lock", "election", "semaphore") and isinstance(client, AsyncClient)
        with pytest.raises(LeaseLost) if is_lost else nullcontext():
            await leave(thing)
        assert await done(client.count("it/")) == 0
        await done(client.close())

    asyncio.run(end())


def test_a_forked_process_waits_for_the_lock_of_its_parent(client):
    lock = client.lock("it", ttl=TTL)

    async def child():
        assert not lock.locked() and not await done(lock.acquire(blocking=False))

    async def parent():
        async with block(lock):
            assert await in_fork(child) == WORKS
            await use_holder(client, lock)
        await done(client.close())

    asyncio.run(parent())


def test_an_async_watch_needs_an_event_loop():
    with pytest.raises(RuntimeError, match="call it in a coroutine, or use Client"):
        AsyncClient("127.0.0.1:1").watch("a")
