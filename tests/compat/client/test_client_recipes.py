"""Locks, semaphores, updates, registrations, queues, scans and mirrors of both clients, on ours and on Go's etcd."""

import asyncio
import contextvars
import logging
import os
import pickle
import socket
import threading

import pytest

from etcdkit import (
    AsyncClient,
    Client,
    Compacted,
    Conflict,
    LeaseLost,
    LeaseNotFound,
    Unreachable,
    delete,
    exists,
    mod,
    put,
    value,
)
from etcdkit.client.rpc import method
from etcdkit.client.sync import places
from etcdkit.client.sync.waiting import Wait
from etcdkit.client.writes import IDEMPOTENT_TXN
from etcdkit.testing import EtcdServer
from tests.support.client_halves import (
    HALVES,
    beside,
    block,
    done,
    enter,
    in_loop,
    in_thread,
    leave,
    listed,
    lost_block,
    until_count,
)
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS, until, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)

TTL = 600


@pytest.fixture(scope="module", params=["ours", "real", "3.7"])
def server(request):
    find = {"ours": str, "real": lambda: reference_binary("etcd"), "3.7": lambda: go_etcd("3.7.5") / "etcd"}
    with EtcdServer(executable=str(find[request.param]())) as running:
        yield running


@pytest.fixture(params=HALVES)
def half(request):
    return HALVES[request.param]


@pytest.fixture
def client(half, server, request):
    return half(server.endpoint, namespace=f"{request.node.name}/", timeout=PATIENCE_SECONDS)


@pytest.fixture
def other(server, request):
    """Another client of the same keys, for functions that cannot await."""
    with Client(server.endpoint, namespace=f"{request.node.name}/", timeout=PATIENCE_SECONDS) as made:
        yield made


async def text(client, key):
    found = await done(client.get(key))
    return found and found.text


# -- locks and semaphores


@in_loop
async def test_all_who_share_a_lock_object_take_turns(client):
    lock, inside, tokens = client.lock("job", ttl=TTL), [], []

    async def work():
        for _ in range(3):
            async with block(lock):
                inside.append(1)
                tokens.append(lock.revision)
                assert await done(client.txn().when(lock.is_held).commit())
                assert len(inside) == 1 and not lock.lost.is_set()
                inside.pop()

    await asyncio.gather(beside(client, work()), beside(client, work()), in_thread(work()))
    assert len(tokens) == 9 and tokens == sorted(set(tokens))
    assert await done(client.count("job/")) == 0


@in_loop
async def test_a_shared_lock_object_stays_with_its_holder_after_a_loss(client):
    lock = client.lock("job", ttl=TTL)
    async with lost_block(lock):
        await done(client.delete_prefix("job/"))
        assert await beside(client, acquire(lock, timeout=0.05)) is False


async def acquire(lock, **options):
    return await done(lock.acquire(**options))


@in_loop
async def test_acquire_and_release_are_those_of_python(client):
    lock, second = client.lock("job", ttl=TTL), client.lock("job", ttl=TTL)
    with pytest.raises(RuntimeError, match="not acquired"):
        await done(lock.release())
    for wrong in ({"blocking": False, "timeout": 1}, {"timeout": -2}):
        with pytest.raises(ValueError):
            await acquire(lock, **wrong)
    assert await acquire(lock, blocking=False) is True and lock.locked()
    for each in (lock, second):
        assert await acquire(each, blocking=False) is False
        assert await acquire(each, timeout=0.01) is False
    assert not second.locked() and await done(client.count("job/")) == 1
    waiting = beside(client, acquire(second, timeout=-1))
    await until_count(client, "job/", 2)
    await done(lock.release())
    assert await waiting is True and not lock.locked() and not second.lost.is_set()
    await done(second.release())
    with pytest.raises(RuntimeError, match="not acquired"):
        await done(second.release())


@pytest.mark.parametrize("half", [HALVES["async"]])
@in_loop
async def test_cancelled_waiters_leave_nothing_behind(client):
    lock, second = client.lock("job", ttl=TTL), client.lock("job", ttl=TTL)
    async with lock:
        waiting = [asyncio.create_task(each.acquire()) for each in (lock, second)]
        await until_count(client, "job/", 2)
        for task in waiting:
            task.cancel()
        await asyncio.wait(waiting)
    async with lock:
        assert await client.count("job/") == 1
    async with second:
        assert await client.count("job/") == 1


@pytest.mark.parametrize("is_watched", [False, True])
@in_loop
async def test_a_holder_whose_key_is_deleted_is_told_and_fenced(client, is_watched):
    async with lost_block(client.lock("job", ttl=TTL)) as lock:
        if is_watched:
            await until(lambda: lock._hold._watcher is not None)
        await done(client.delete_prefix("job/"))
        assert await done(lock.lost.wait_for(PATIENCE_SECONDS))
        async with block(client.lock("job", ttl=TTL)):
            assert not await done(client.txn().when(lock.is_held).then(put("total", "7")).commit())
    assert await text(client, "total") is None


@in_loop
async def test_a_fence_holds_in_another_namespace(client, server):
    with Client(server.endpoint, namespace="elsewhere/", timeout=PATIENCE_SECONDS) as elsewhere:
        async with block(client.lock("job", ttl=TTL)) as lock:
            assert elsewhere.txn().when(lock.is_held).commit()


@in_loop
async def test_a_semaphore_admits_its_limit_in_order(client):
    slots = [client.semaphore("slots", 2, ttl=TTL) for _ in range(4)]
    assert await acquire(slots[0]) and await acquire(slots[1])
    assert await acquire(slots[0], blocking=False) is False
    third = beside(client, acquire(slots[2]))
    await until_count(client, "slots/", 3)
    fourth = beside(client, acquire(slots[3]))
    await until_count(client, "slots/", 4)
    await done(slots[0].release())  # not the one right before the waiter
    assert await third and not fourth.done()
    await done(slots[2].release())
    assert await fourth
    for slot in (slots[1], slots[3]):
        await done(slot.release())
    assert await done(client.count("slots/")) == 0
    with pytest.raises(RuntimeError, match="no slot is acquired"):
        await done(slots[0].release())
    with pytest.raises(ValueError, match="at least 1"):
        client.semaphore("slots", 0)


@in_loop
async def test_each_block_of_a_shared_semaphore_ends_its_own_slot(client):
    semaphore = client.semaphore("slots", 2, ttl=TTL)

    async def visit():
        async with block(semaphore) as slot:
            return slot

    async with block(semaphore) as own:
        visitor = await beside(client, visit())
        assert visitor.lost.is_set() and semaphore.lost is own.lost
        assert await done(client.txn().when(semaphore.is_held).commit())


def in_block(thing):
    with thing as entered:
        yield entered


def test_blocks_of_a_semaphore_end_in_any_order(other):
    semaphore = other.semaphore("slots", 3, ttl=TTL)
    blocks = [in_block(semaphore) for _ in range(3)]
    slots = [next(each) for each in blocks]
    next(blocks[1], None)
    assert [bool(other.txn().when(slot.is_held).commit()) for slot in slots] == [True, False, True]
    for each in blocks:
        each.close()


def test_a_thread_of_a_pool_waits_for_the_block_that_it_entered_for_another_request(other, monkeypatch):
    lock = other.lock("job", ttl=TTL)
    first, second = in_block(lock), in_block(lock)
    contextvars.Context().run(next, first)
    revision, take = lock.revision, lock._turns.take
    monkeypatch.setattr(lock._turns, "take", lambda *turn: first.close() or take(*turn))
    assert contextvars.Context().run(next, second).revision > revision
    second.close()


@pytest.mark.parametrize("half", [AsyncClient])
@in_loop
async def test_a_lock_is_released_however_often_its_holder_is_cancelled(client):
    lock = client.lock("job", ttl=TTL)

    async def hold():
        async with lock:
            await asyncio.Event().wait()

    holder = asyncio.create_task(hold())
    await until(lock.locked)
    while holder.cancel():  # as anyio does
        await asyncio.sleep(0)
    await until_count(client, "job/", 0)


@in_loop
async def test_a_waiter_whose_place_was_deleted_gets_no_slot(client):
    async with lost_block(client.semaphore("slots", 1, ttl=TTL)):
        waiting = beside(client, acquire(client.semaphore("slots", 1, ttl=TTL)))
        await until_count(client, "slots/", 2)
        await done(client.delete_prefix("slots/"))
        with pytest.raises(LeaseLost):
            await waiting


@in_loop
async def test_other_keys_below_the_name_are_no_holders(client, other):
    lease = other.grant_lease(TTL)
    for number in range(12):  # more than two pages, before and after the holder
        other.put(f"it/{number:x}", "plain", lease=lease if number % 2 else 0)
    assert await done(client.election("it").leader()) is None
    async with block(client.election("it").campaign("first", ttl=TTL, timeout=PATIENCE_SECONDS)):
        for number in range(12):
            other.put(f"it/later{number}", "plain")
        leader = await done(client.election("it").leader())
        assert leader.text == "first" and await acquire(client.lock("it"), blocking=False) is False
        async with block(client.semaphore("it", 2, timeout=PATIENCE_SECONDS)):
            assert await acquire(client.semaphore("it", 2), blocking=False) is False
    other.put("it/694d7b1c2a3f0e01", "a holder")
    other.put("it/694d7b1c2a3f0e01", "that was overwritten without its lease")
    assert await acquire(client.lock("it"), blocking=False) is False


@pytest.mark.parametrize("is_compacted", [False, True])
def test_many_other_keys_cost_few_sorted_pages(other, monkeypatch, is_compacted):
    monkeypatch.setattr(places, "PAGE_KEYS_MAX", 4)
    prefix, read, sorted_pages = other.space.namespace + b"it/", Wait.read, []

    def noting_read(wait, request, *checks):
        if request.sort_target:
            sorted_pages.append(request.limit)
        elif is_compacted and request.revision:
            other.maintenance.compact(other.put("elsewhere", "1"))
        return read(wait, request, *checks)

    def read_values(count, own=None):
        sorted_pages.clear()
        _, found = places.read_places(Wait(other), prefix, count, own)
        assert (len(sorted_pages) > 1) == is_compacted
        return b"".join(kv.value for kv in found)

    monkeypatch.setattr(Wait, "read", noting_read)
    leases, own = sorted(other.grant_lease(TTL) for _ in range(4)), {}
    for name, at in zip("abcd", (2, 0, 3, 1), strict=True):  # not in the order of the keys
        for number in range(6):
            other.put(f"it/{number}{name}-other", "plain")
        own[name] = (prefix + b"%x" % leases[at], other.put(f"it/{leases[at]:x}", name, lease=leases[at]))

    assert (read_values(1), read_values(3), read_values(5)) == (b"a", b"abc", b"abcd")
    assert (read_values(1, own["c"]), read_values(2, own["d"]), read_values(1, own["a"])) == (b"b", b"cb", b"")


@in_loop
async def test_a_follower_learns_that_nobody_leads(client, other):
    leaders = client.election("it").follow()

    async def following():
        leader = await anext(leaders) if isinstance(client, AsyncClient) else next(leaders)
        return leader and leader.text

    assert await following() is None
    other.put("it/port", "no candidate")
    with other.election("it").campaign("a", ttl=TTL) as leadership:
        leadership.proclaim("b")
    assert [await following() for _ in range(3)] == ["a", "b", None]
    await done(leaders.aclose() if isinstance(client, AsyncClient) else leaders.close())


@pytest.mark.parametrize("half", [AsyncClient])
@in_loop
async def test_a_slot_that_another_task_has_acquired_for_the_caller(client):
    semaphore = client.semaphore("slots", 2, ttl=TTL)
    assert await asyncio.create_task(semaphore.acquire()) and not semaphore.lost.is_set()
    await semaphore.release()


# -- updates


@in_loop
async def test_updates_and_transactions_can_be_fenced(client):
    async with block(client.lock("job", ttl=TTL)) as lock:
        await done(client.update("a", lambda old: "1", when=lock.is_held))
        await done(client.transact(lambda stm: stm.put("b", "1"), when=lock.is_held))
    for when, error in ((lock.is_held, LeaseLost), (exists("none"), Conflict)):
        with pytest.raises(error, match="nothing was written"):
            await done(client.update("a", lambda old: "2", when=when))
        for work in (lambda stm: stm.put("b", "2"), lambda stm: stm.get("b")):
            with pytest.raises(error, match="nothing was written"):
                await done(client.transact(work, when=when))
    assert (await text(client, "a"), await text(client, "b")) == ("1", "1")


@in_loop
async def test_a_key_that_a_transaction_has_read_keeps_its_lease(client, other, half):
    lease = other.grant_lease(TTL)
    for key in "abc":
        other.put(key, "1", lease=lease)

    async def work(stm):
        await done(stm.get("a")), await done(stm.get("b"))
        stm.put("a", "2"), stm.put("b", "2", lease=0), stm.put("c", "2")

    await done(client.transact(as_function(half, work)))
    assert [found.lease for found in other.scan()] == [lease, 0, 0]


def test_a_wrong_type_is_refused_and_nothing_is_written(other):
    revision = other.put("a", "1")
    with other.mirror("") as mirror:
        for call in (
            lambda: other.put("a", None),
            lambda: other.put_new("b", None),
            lambda: other.replace(other.get("a"), None),
            lambda: other.replace(other.get("none"), "1"),
            lambda: other.put("a", "1", lease=True),
            lambda: other.queue("q").put(None),
            lambda: other.register("a", None),
            lambda: other.election("e").campaign(None),
            lambda: other.watch("a", since=True),
            lambda: other.txn().when(put("a", "2")),
            lambda: other.txn().then(exists("a")),
            lambda: put("a", None),
            lambda: value("a") == 1,
            lambda: mod("a") == "1",
            lambda: mirror.wait(other.delete("none")),
        ):
            with pytest.raises(TypeError):
                call()
    assert [(found.name, found.mod_revision) for found in other.scan()] == [("a", revision)]


def test_doubtful_calls_are_refused(other):
    with pytest.raises(TypeError, match=r"call commit\(\)"):
        bool(other.txn().then(put("a", "1")))
    with pytest.raises(TypeError, match="no lease is endless"):
        other.grant_lease(None)
    with pytest.raises(TypeError, match="no lease is endless"):
        other.lease(None)


@in_loop
async def test_no_update_is_lost(client):
    async def count():
        for _ in range(10):
            await done(client.update("counter", lambda old: str(int(old.text) + 1 if old else 1)))

    await asyncio.gather(*(beside(client, count()) for _ in range(3)))
    assert await text(client, "counter") == "30"


@in_loop
async def test_an_update_is_repeated_after_a_conflict_and_keeps_the_lease(client, other):
    lease, seen = other.grant_lease(TTL), []

    def change(old):
        seen.append(old and old.text)
        if len(seen) < 3:
            other.put("a", f"theirs {len(seen)}", lease=lease)
        return "ours"

    written = await done(client.update("a", change))
    assert seen == [None, "theirs 1", "theirs 2"]
    assert written == other.get("a") and (written.text, written.lease) == ("ours", lease)
    assert await done(client.update("new", lambda old: b"1")) == other.get("new")
    with pytest.raises(TypeError, match="text or bytes, not NoneType"):
        await done(client.update("a", lambda old: None))


@in_loop
async def test_an_update_that_always_conflicts_ends(client, other, half, monkeypatch):
    monkeypatch.setattr(f"{half.__module__.removesuffix('.client')}.stm.ATTEMPTS_MAX", 3)
    with pytest.raises(Conflict):
        await done(client.update("a", lambda old: str(other.put("a", "theirs"))))
    assert other.get("a").version == 3


def test_an_update_whose_time_is_over_sends_no_write(other, monkeypatch):
    def slow(old):
        monkeypatch.setattr("etcdkit.client.deadlines.monotonic", lambda: float("inf"))
        return "1"

    with pytest.raises(Conflict, match="timeout"):
        other.update("a", slow, timeout=PATIENCE_SECONDS)
    assert other.get("a") is None


def test_an_update_does_not_cut_its_last_write_short(other, monkeypatch):
    def slow(old):
        monkeypatch.setattr("etcdkit.client.sync.stm.seconds_until", lambda deadline: 1e-9)
        return "1"

    assert other.update("a", slow, timeout=PATIENCE_SECONDS) == other.get("a")


def test_a_fence_works_in_another_process(other, monkeypatch):
    with pytest.raises(LeaseLost), other.lock("job", ttl=TTL) as lock:
        assert other.txn().when(pickle.loads(pickle.dumps(lock.is_held))).commit()
        lock.lost.set()
        assert not other.txn().when(pickle.loads(pickle.dumps(lock.is_held))).commit()
        with monkeypatch.context() as patch:
            patch.setattr(os, "getpid", lambda: 0)  # a forked process, whose `lost` is set after one TTL
            assert lock.is_held.build(other.space).create_revision == lock.revision


def test_a_synchronous_mirror_refuses_a_coroutine_function(other):
    with pytest.raises(TypeError, match="coroutine function"):
        other.mirror("", on_change=asyncio.sleep)


def as_function(half, work):
    """Return the coroutine function; for the synchronous client, whose calls never suspend it, a plain one."""

    def run(stm):
        try:
            work(stm).send(None)
        except StopIteration as end:
            return end.value

    return run if half is Client else work


@pytest.mark.parametrize("is_compacted", [False, True])
@in_loop
async def test_a_transaction_sees_one_revision_and_is_repeated(client, other, half, is_compacted):
    other.txn().then(put("a", "1"), put("b", "1"), put("c", "old")).commit()
    sums, kept = [], []

    async def work(stm):
        a = await done(stm.get("a"))
        if not kept:
            revision = other.txn().then(put("a", "2"), put("b", "0")).commit().revision
            if is_compacted:
                other.maintenance.compact(revision)
        kept.append(stm)
        sums.append(int(a.text) + int((await done(stm.get("b"))).text))
        stm.put("copy", a.value)
        stm.delete("c")
        assert (await done(stm.get("copy"))).value == a.value and await done(stm.get("c")) is None
        return a.text

    assert await done(client.transact(as_function(half, work))) == "2"
    assert sums == ([2] if is_compacted else [2, 2]) and len(kept) == 2
    assert (other.get("copy").text, other.get("c")) == ("2", None)
    with pytest.raises(RuntimeError, match="only inside the function"):
        kept[0].put("late", "1")


@in_loop
async def test_a_transaction_that_raises_writes_nothing(client):
    with pytest.raises(ZeroDivisionError):
        await done(client.transact(lambda stm: (stm.put("a", "1"), 1 / 0)))
    assert await text(client, "a") is None
    with pytest.raises(TypeError, match="takes put"):
        client.txn().then(7)


def test_the_synchronous_client_refuses_a_coroutine_function(other):
    async def work(stm):
        stm.put("a", "1")

    with pytest.raises(TypeError, match="use AsyncClient"):
        other.transact(work)


# -- leases and registrations


def test_the_id_of_a_lease_before_its_block_can_be_read_but_not_used(other):
    lease = other.lease(TTL)
    assert lease.id == 0
    with pytest.raises(RuntimeError, match="has not begun"):
        other.put("a", "1", lease=lease.id)


@in_loop
async def test_a_registration_comes_back_with_its_new_value(client, other):
    async with block(client.register("web/a", "old", ttl=TTL)) as registration:
        await done(registration.update("new"))
        assert other.get("web/a").text == "new"
        other.revoke_lease(other.get("web/a").lease)
        await done(registration.update("newest"))
        await until(lambda: [found.text for found in other.scan()] == ["newest"])
    assert other.count() == 0


@in_loop
async def test_a_lease_without_a_block(client):
    lease = await done(client.grant_lease(TTL))
    await done(client.put("a", "1", lease=lease))
    assert 0 < await done(client.lease_time_left(lease)) <= await done(client.renew_lease(lease)) == TTL
    for _ in range(2):
        await done(client.revoke_lease(lease))
    assert (await text(client, "a"), await done(client.lease_time_left(lease))) == (None, None)
    with pytest.raises(LeaseNotFound):
        await done(client.renew_lease(lease))


@in_loop
async def test_replace_keeps_the_lease_after_a_scan_of_keys_only(client):
    lease = await done(client.grant_lease(TTL))
    await done(client.put("a", "busy", lease=lease))
    (found,) = await listed(client.scan(keys_only=True))
    assert await done(client.replace(found._replace(lease=0), "idle"))  # as etcd 3.7 answers
    assert (await done(client.get("a"))).lease == lease
    await done(client.delete("a"))
    assert await done(client.replace(found._replace(lease=0), "gone")) is None


@pytest.mark.parametrize("harm", ["revoke", "delete"])
@in_loop
async def test_a_registration_comes_back(client, other, harm, caplog):
    caplog.set_level(logging.INFO, "etcdkit.client")
    async with block(client.register("web/a", "10.0.0.7", ttl=TTL)) as registration:
        first = other.get("web/a")
        other.revoke_lease(first.lease) if harm == "revoke" else other.delete("web/a")
        await until(lambda: "is registered again" in caplog.text)
        again = other.get("web/a")
        assert again.text == "10.0.0.7" and again.lease not in (0, first.lease) and registration.is_registered
        await until(lambda: other.lease_time_left(first.lease) is None)
    assert other.get("web/a") is None and not registration.is_registered


@in_loop
async def test_the_end_of_a_registration_leaves_the_key_of_its_successor(client):
    old = client.register("web/a", "old", ttl=TTL)
    await enter(old)
    async with block(client.register("web/a", "new", ttl=TTL)):
        await leave(old)
        assert await text(client, "web/a") == "new"


# -- queues


async def take(queue, **options):
    async with block(queue.take(**options)) as job:
        return job.text


@in_loop
async def test_jobs_are_taken_in_order_while_others_are_held(client):
    queue = client.queue("jobs", ttl=TTL)
    for number in range(20):
        await done(queue.put(str(number)))
    held = [queue.take() for _ in range(18)]  # more than a taker reads at first
    assert [(await enter(job)).text for job in held] == [str(number) for number in range(18)]
    assert await take(queue) == "18" and await done(queue.count()) == 19
    await leave(held.pop(3), KeyboardInterrupt())
    assert [await take(queue), await take(queue)] == ["3", "19"]
    with pytest.raises(TimeoutError, match="no free job"):
        await take(queue, timeout=0.01)
    for job in held:
        await leave(job)
    assert await done(client.count()) == 0


@in_loop
async def test_a_queue_leaves_other_keys_alone(client, other):
    other.txn().then(*(put(f"it/jobs/0-{number}", "plain") for number in range(40))).commit()
    other.queue("it/jobs").put("of another queue")
    queue = client.queue("it", ttl=TTL)
    await done(queue.put("own"))
    other.put("it/jobs/00", "plain")
    assert await done(queue.count()) == 1 and await take(queue) == "own"
    with pytest.raises(TimeoutError):
        await take(queue, timeout=0)
    assert other.count() == 42


@in_loop
async def test_a_job_that_is_given_back_is_the_next_one(client):
    queue = client.queue("jobs", ttl=TTL)
    for name in "ab":
        await done(queue.put(name))
    async with block(queue.take()) as job:
        await done(job.give_back())
        with pytest.raises(LeaseLost):
            await done(job.finish())
    assert [await take(queue), await take(queue)] == ["a", "b"]


def test_the_steps_of_a_job_and_of_a_lock_may_be_carried_out_twice(other, monkeypatch):
    """As after a lost answer, or beside a slow member."""
    queue, call = other.queue("jobs", ttl=TTL), other.call
    queue.put("a"), queue.put("b")

    def twice(target, request, **options):
        if target is IDEMPOTENT_TXN:
            call(target, request, **options)
        return call(target, request, **options)

    monkeypatch.setattr(other, "call", twice)
    with queue.take() as job, other.lock("lock", ttl=TTL) as lock:
        assert (job.text, other.count("jobs/taken/")) == ("a", 1)
        assert other.txn().when(job.is_held, lock.is_held).commit()
    assert [found.text for found in other.scan()] == ["b"]


def test_jobs_are_taken_where_transactions_must_be_small():
    with EtcdServer(flags=["--max-txn-ops=5"]) as server, Client(server.endpoint, timeout=PATIENCE_SECONDS) as client:
        for number in range(9):
            client.queue("jobs").put(str(number))
        with client.queue("jobs").take() as job:
            assert job.text == "0"


@in_loop
async def test_waiting_takers_get_one_job_each(client):
    queue = client.queue("jobs", ttl=TTL)
    takers = [beside(client, take(queue)) for _ in range(3)]
    for name in "abc":
        await done(queue.put(name))
    assert sorted(await asyncio.gather(*takers)) == ["a", "b", "c"]


@pytest.mark.parametrize("is_carried_out", [False, True])
def test_a_job_never_leaves_the_queue_without_the_writes_of_a_failed_finish(other, monkeypatch, is_carried_out):
    queue, call = other.queue("jobs", ttl=TTL), other.call

    def fail(target, request, **options):
        if target is not method.KV_TXN:
            return call(target, request, **options)
        monkeypatch.undo()
        if is_carried_out:
            call(target, request, **options)
        raise Unreachable

    queue.put("work")
    with queue.take() as job:
        monkeypatch.setattr(other, "call", fail)
        with pytest.raises(Unreachable):
            job.finish(put("result", "1"))
        if is_carried_out:
            with pytest.raises(LeaseLost, match="was carried out"):
                job.finish(put("result", "2"))
    assert (queue.count(), other.count("result")) == ((0, 1) if is_carried_out else (1, 0))
    assert other.count("jobs/taken/") == 0


@in_loop
async def test_the_job_of_a_lost_taker_is_given_back_and_finished_once(client, other):
    queue = client.queue("jobs", ttl=TTL)
    await done(queue.put("a"))
    first = await enter(queue.take())
    second = queue.take()
    waiting = beside(client, enter(second))
    other.revoke_lease(next(other.scan("jobs/taken/")).lease)
    assert (await waiting).text == "a" and await done(first.lost.wait_for(PATIENCE_SECONDS))
    with pytest.raises(LeaseLost, match="given back"):
        await done(first.finish(put("result", "first")))
    with pytest.raises(LeaseLost, match="given back"):
        await leave(first)
    assert (await done(second.finish(put("result", "second")))).results == [None]
    await leave(second)
    assert [(found.name, found.text, found.version) for found in other.scan()] == [("result", "second", 1)]


# -- scans and watches


@in_loop
async def test_a_scan_with_range_limit_and_order(client):
    for key in ("k/c", "k/a", "k/e", "k/b", "k/d", "j", "l"):
        await done(client.put(key, "1"))

    async def names(**options):
        return "".join(found.name[-1] for found in await listed(client.scan("k/", page=2, **options)))

    assert await names(start="k/b", end="k/e") == "bcd"
    assert await names(start="a", end="z") == await names(limit=9) == "abcde"
    assert [await names(limit=limit) for limit in (0, 1, 2, 3)] == ["", "a", "ab", "abc"]
    assert await names(reverse=True) == "edcba" and await names(reverse=True, end="k/e", limit=3) == "dcb"
    assert await names(order="create") == "caebd" and await names(order="mod", reverse=True, limit=3) == "dbe"
    assert await names(start="k/d", end="k/b") == await names(end="") == await names(start="l") == ""
    for wrong in ({"limit": -1}, {"order": "size"}):
        with pytest.raises(ValueError):
            await names(**wrong)


@in_loop
async def test_a_watch_goes_on_from_its_revision_without_a_gap(client):
    start = await done(client.put("z", "0"))
    async with block(client.watch(prefix="")) as changes:
        assert changes.revision >= start
        first = await done(client.put("a", "1"))
        both = (await done(client.txn().then(put("b", "1"), put("c", "1")).commit())).revision
        last = await done(client.put("d", "1"))
    async with block(client.watch(prefix="", since=changes.revision + 1)) as changes:
        seen = [((await done(changes.read())).kv.name, changes.revision) for _ in range(4)]
    assert seen == [("a", first), ("b", both - 1), ("c", both), ("d", last)]


@in_loop
async def test_a_watch_can_be_polled(client):
    async def has_change():
        try:
            return (await done(watch.read(0))).kv.text == "1"
        except TimeoutError:
            return False

    async with block(client.watch("a")) as watch:
        await done(client.put("a", "1"))
        await until(has_change)


@in_loop
async def test_readers_of_one_watch_get_each_change_once(client):
    async def read():
        return [(await done(changes.read())).kv.version for _ in range(10)]

    async with block(client.watch("a")) as changes:
        readers = [beside(client, read()) for _ in range(3)]
        for _ in range(30):
            await done(client.put("a", "1"))
        assert sorted(sum(await asyncio.gather(*readers), [])) == list(range(1, 31))


@in_loop
async def test_a_compacted_watch_never_seems_to_have_ended_well(client):
    first = await done(client.put("a", "1"))
    await done(client.maintenance.compact(await done(client.put("a", "2")), physical=True))
    async with block(client.watch("a", since=first)) as changes:
        for _ in range(2):
            with pytest.raises(Compacted):
                await listed(changes)


# -- mirrors


@in_loop
async def test_a_mirror_calls_back_with_whole_transactions(client, caplog):
    await done(client.put("c/a", "0"))
    calls = []

    def note(events):
        state = {name: found.text for name, found in mirror.items()}
        calls.append(([(event.kv.name, event.previous and event.previous.text) for event in events], state))
        raise ValueError("must not end the mirror")

    async with block(client.mirror("c/", on_change=note)) as mirror:
        await done(client.txn().then(put("c/a", "1"), put("c/b", "1")).commit())
        await done(client.txn().then(delete("c/a"), put("c/b", "2")).commit())
        await until(lambda: caplog.text.count("on_change of the mirror") == 2)
        assert mirror.snapshot().keys() == {"b"}
    assert calls == [
        ([("c/a", "0"), ("c/b", None)], {"a": "1", "b": "1"}),
        ([("c/a", "1"), ("c/b", "1")], {"b": "2"}),
    ]
    assert mirror.error is None


def test_no_reader_sees_a_mirror_in_the_middle_of_a_transaction(other, monkeypatch):
    with other.mirror("c/") as mirror:
        apply, could_read = mirror._apply, []
        monkeypatch.setattr(
            mirror, "_apply", lambda event: (could_read.append(not mirror._guard._is_owned()), apply(event))[1]
        )
        revision = other.txn().then(put("c/a", "1"), put("c/b", "1")).commit().revision
        mirror.wait(revision, PATIENCE_SECONDS)
        assert could_read == [False, False] and len(mirror) == 2


@in_loop
async def test_a_mirror_waits_for_a_revision_of_other_keys(client):
    async with block(client.mirror("c/")) as mirror:
        for key in ("elsewhere", "c/a", "elsewhere"):
            revision = await done(client.put(key, "1"))
            await done(mirror.wait(revision, PATIENCE_SECONDS))
            assert mirror.revision >= revision and ("a" in mirror) == (await text(client, "c/a") == "1")
        with pytest.raises(TimeoutError, match="is at revision"):
            await done(mirror.wait(revision + 1_000_000, 0.1))


@in_loop
async def test_a_mirror_waits_for_a_deletion(client):
    await done(client.put("c/a", "1"))
    async with block(client.mirror("c/")) as mirror:
        assert mirror[b"a"].text == "1"
        await done(mirror.wait(await done(client.remove("c/a")), PATIENCE_SECONDS))
        assert "a" not in mirror


def test_a_mirror_tells_that_on_change_holds_it_up(other, monkeypatch):
    monkeypatch.setattr("etcdkit.client.sync.mirror.STALE_SECONDS", 0.2)
    monkeypatch.setattr("etcdkit.client.sync.mirror.PROBE_INTERVAL_SECONDS", 0.05)
    is_inside, may_return = threading.Event(), threading.Event()
    with other.mirror("c/", on_change=lambda events: (is_inside.set(), may_return.wait())) as mirror:
        other.put("c/a", "1")
        assert is_inside.wait(PATIENCE_SECONDS)
        other.put("c/a", "2"), other.put("elsewhere", "")
        wait_until(lambda: "on_change is slow" in str(mirror.error), "it says so")
        may_return.set()
        wait_until(lambda: mirror.error is None, "it is current")
        assert mirror["a"].text == "2"


# -- with a member of its own


@pytest.fixture
def mortal():
    with EtcdServer() as running:
        yield running


def test_a_mirror_tells_of_an_outage_and_follows_a_cluster_with_another_history(mortal):
    async def scenario():
        clients = [half(mortal.endpoint, timeout=PATIENCE_SECONDS) for half in HALVES.values()]
        for key in ("c/gone", "c/x", "c/x", "c/x"):
            clients[0].put(key, "old")
        changes = []
        mirrors = [await enter(client.mirror("c/", on_change=changes.extend)) for client in clients]
        mortal.kill()
        await until(lambda: all(isinstance(mirror.error, Unreachable) for mirror in mirrors))
        mortal.member.clear()
        mortal.start()
        clients[0].put("c/x", "new")
        await until(lambda: all(texts(mirror) == {"x": "new"} and mirror.error is None for mirror in mirrors))
        await until(lambda: sum(event.is_delete and event.kv.name == "c/gone" for event in changes) == 2)

        # The asynchronous one sleeps through this outage, and then finds its own revision with another value.
        mortal.member.clear()
        mortal.start()
        clients[0].put("c/x", "newest")
        await until(lambda: all(texts(mirror) == {"x": "newest"} for mirror in mirrors))
        for mirror, client in zip(mirrors, clients, strict=True):
            await leave(mirror)
            await done(client.close())

    def texts(mirror):
        return {name: found.text for name, found in mirror.items()}

    asyncio.run(scenario())


@pytest.mark.parametrize(("key", "expected"), [("c/x", {"x": "new"}), ("elsewhere", {})])
def test_a_mirror_notices_a_cluster_that_was_replaced_before_its_watch_began(mortal, key, expected):
    async def scenario():
        async with AsyncClient(mortal.endpoint, timeout=PATIENCE_SECONDS) as client:
            await client.put("c/x", "old")
            async with client.mirror("c/") as mirror:
                # Nothing is awaited here, so the mirror's task has not yet opened its stream.
                mortal.member.clear()
                mortal.start()
                with Client(mortal.endpoint, timeout=PATIENCE_SECONDS) as other:
                    assert other.put(key, "new") == mirror.revision
                await until(lambda: {name: found.text for name, found in mirror.items()} == expected)

    asyncio.run(scenario())


def test_a_mirror_tells_of_an_outage_that_begins_while_it_compares(mortal, monkeypatch):
    async def scenario():
        async with AsyncClient(mortal.endpoint, timeout=2 * PATIENCE_SECONDS) as client:
            call = client.call

            def kill_at_comparison(target, request, **options):
                if request.revision:
                    mortal.kill()
                return call(target, request, **options)

            monkeypatch.setattr(client, "call", kill_at_comparison)
            async with client.mirror("c/") as mirror:
                await until(lambda: isinstance(mirror.error, Unreachable))

    asyncio.run(scenario())


def test_a_call_has_its_own_timeout(mortal):
    async def scenario(client):
        found = await done(client.update("a", lambda old: "1"))
        mortal.pause()
        for call in (
            lambda **limit: client.get("a", **limit),
            lambda **limit: client.put("a", "1", **limit),
            lambda **limit: client.put_new("a", "1", **limit),
            lambda **limit: client.replace(found, "1", **limit),
            lambda **limit: client.update("a", str, **limit),
            lambda **limit: client.transact(lambda stm: stm.get("a"), **limit),
            lambda **limit: client.txn().commit(**limit),
            lambda **limit: client.delete("a", **limit),
            lambda **limit: client.delete_prefix("a", **limit),
            lambda **limit: listed(client.scan(**limit)),
            lambda **limit: client.grant_lease(1, **limit),
            lambda **limit: client.renew_lease(1, **limit),
            lambda **limit: client.lease_time_left(1, **limit),
            lambda **limit: client.revoke_lease(1, **limit),
            lambda **limit: client.queue("jobs").put("a", **limit),
            client.count,
            client.read_all,
            client.maintenance.status,
        ):
            with pytest.raises((Unreachable, Conflict)) as caught:
                await done(call(timeout=0.01))
            # On a busy machine, the time of a transaction may be over before its first request.
            assert isinstance(caught.value, Unreachable) or "before anything was written" in str(caught.value)
        mortal.resume()
        await done(client.close())

    for half in HALVES.values():
        asyncio.run(scenario(half(mortal.endpoint, timeout=None)))


@pytest.mark.parametrize("step", ["send", "recv"])
def test_a_call_that_a_signal_interrupts_harms_no_value_and_no_later_call(other, monkeypatch, step):
    value, real = b"v" * 1000, getattr(socket.socket, step)

    def interrupted(sock, wanted):
        monkeypatch.undo()
        real(sock, wanted[:-1] if step == "send" else 1)
        raise KeyboardInterrupt

    other.put("a", value)
    monkeypatch.setattr("etcdkit.client.rpc.pool.Connection._notice_loss", lambda *_: None)
    monkeypatch.setattr(socket.socket, step, interrupted)
    with pytest.raises(KeyboardInterrupt):
        other.put("a", value)
    other.put("b", "1")
    assert other.get("a").value == value
