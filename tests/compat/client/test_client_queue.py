"""Ids, delays, attempts, schedules and the cost of a queue, with both clients, on ours and on Go's etcd."""

import asyncio
import json
import subprocess
import time
from contextlib import AsyncExitStack, nullcontext, suppress
from datetime import UTC, datetime, timedelta
from itertools import pairwise

import pytest

from etcdkit import AsyncClient, Client, Conflict, LeaseLost, LeaseNotFound, OutcomeUnknown, QueueStats, exists, put
from etcdkit.client.aio.lease import AsyncLease
from etcdkit.client.queues.format import PLAIN, encode
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import txn_request
from etcdkit.client.sync.lease import Lease
from etcdkit.client.writes import GRANT, IDEMPOTENT_TXN
from etcdkit.testing import EtcdServer
from tests.compat.client.queue_steps import TTL, fail, record_calls, set_pause, take
from tests.support.client_halves import beside, block, done, enter, in_loop, leave, listed, until_count
from tests.support.machine import go_etcd, released_etcd
from tests.support.patience import PATIENCE_SECONDS, until, wait_until
from tools.releases import PREVIOUS

pytestmark = [pytest.mark.slow(order=4), pytest.mark.usefixtures("patient_requests")]


# -- puts


@in_loop
async def test_an_id_is_in_use_until_some_time_after_the_end_of_its_job(client):
    queue = client.queue("q", ttl=TTL)
    assert [await done(queue.put(text, id="é/1")) for text in "ab"] == [True, False]
    async with block(queue.take()) as job:
        assert (job.text, job.id, job.attempt, job.due) == ("a", "é/1", 1, None)
        assert not await done(queue.put("c", id="é/1"))
    assert not await done(queue.put("d", id="é/1")) and await done(queue.count()) == 0
    assert 500 < await done(client.lease_time_left((await done(client.get("q/ids/é/1"))).lease)) <= 605
    await done(queue.put("e", id="2"))
    await take(client.queue("q", keep_ids=timedelta(seconds=400)))
    lease = (await done(client.get("q/ids/2"))).lease
    assert 300 < await done(client.lease_time_left(lease)) <= 405
    await done(client.revoke_lease(lease))
    assert await done(queue.put("f", id="2"))


@in_loop
async def test_a_put_can_be_fenced(client):
    queue = client.queue("q")
    async with block(client.lock("lock", ttl=TTL)) as lock:
        is_held = lock.is_held
        assert [await done(queue.put("a", id="a", when=is_held)) for _ in range(2)] == [True, False]
    with pytest.raises(LeaseLost):
        await done(queue.put("b", when=is_held))
    with pytest.raises(Conflict):
        await done(queue.put("b", delay=1, when=exists("nothing")))
    assert await done(queue.count()) == 1


@in_loop
async def test_puts_of_transactions_and_of_other_writers_keep_their_order(client, other):
    queue = client.queue("q", ttl=TTL)
    await done(queue.put("0"))
    puts = [queue.put_operation(str(number), id=str(number) if number % 2 else None) for number in range(1, 9)]
    assert (await done(client.txn().then(*puts).commit())).results == [True] * 8
    skipped = client.txn().when(exists("nothing")).then(puts[1]).otherwise(puts[0])
    assert (await done(skipped.commit())).results == [False]
    for number in range(9, 30):
        await done((other.queue("q") if number % 5 == 0 else queue).put(str(number)))
    async with block(queue.take()) as job:
        assert (await done(job.finish(queue.put_operation("30"), put("a", "")))).results == [True, None]
    assert [await take(queue) for _ in range(30)] == [str(number) for number in range(1, 31)]


@in_loop
async def test_a_transaction_adds_nothing_for_an_id_that_it_uses_itself(client):
    queue = client.queue("q", ttl=TTL)
    first, second = (queue.put_operation(text, id="1") for text in "ab")
    assert (await done(client.txn().then(first, second).otherwise(first).commit())).results == [True, False]
    async with block(queue.take()) as job:
        assert job.text == "a" and (await done(job.finish(second))).results == [False]
    assert await done(queue.count()) == 0


@in_loop
async def test_a_delayed_job_wakes_an_idle_worker_when_it_is_due(client, monkeypatch):
    for half in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{half}.job_search.LOOKAHEAD_SECONDS", 3_000)
    queue, began_at = client.queue("q", ttl=TTL), time.monotonic()
    await done(queue.put("tomorrow", delay=timedelta(days=1)))
    await done(queue.put("read", delay=0.5))
    assert await take(queue, None) == "read" and time.monotonic() - began_at >= 0.5
    waiting = beside(client, take(queue, None))
    await asyncio.sleep(0.2)
    await done(queue.put("watched", delay=0.3))
    assert await waiting == "watched" and time.monotonic() - began_at >= 1.0
    assert await done(queue.count()) == 1


@pytest.mark.parametrize(
    ("call", "error", "text"),
    [
        (lambda client: client.queue("q", attempts=0), ValueError, "attempts must be 1 or more"),
        (lambda client: client.queue("q", attempts=None), TypeError, "attempts must be an integer"),
        (lambda client: client.queue("q", keep_ids=-1), ValueError, "keep_ids must be zero seconds or more"),
        (lambda client: client.queue("q").put("a", id=7), TypeError, "id must be text"),
        (lambda client: client.queue("q").put_operation("a", id=""), ValueError, "id must not be empty"),
        (lambda client: client.queue("q").put("a", delay=float("inf")), ValueError, "delay must be less"),
        (lambda client: client.queue("q").put("a", when=True), TypeError, "when takes a condition"),
    ],
)
def test_bad_arguments_raise_at_the_call(call, error, text):
    with pytest.raises(error, match=text):
        call(Client("127.0.0.1:1"))


# -- attempts


@in_loop
async def test_a_bad_job_waits_longer_each_time_and_blocks_no_other(client, other, monkeypatch):
    queue = client.queue("q", ttl=TTL)
    for text in ("bad", "a", "b"):
        await done(queue.put(text))
    set_pause(monkeypatch, 0.001)
    await fail(queue)
    assert [await take(queue), await take(queue), (await fail(queue)).attempt] == ["a", "b", 2]
    set_pause(monkeypatch, 100)
    assert (await fail(queue)).attempt == 3
    (found,) = other.scan("q/")
    assert 300 < int(found.name.removeprefix("q/delayed/")[:19]) / 1e6 - time.time() <= 400
    with pytest.raises(TimeoutError):
        await take(queue, 0)


@in_loop
async def test_a_failed_job_is_kept_until_it_is_retried_or_deleted(client, monkeypatch):
    set_pause(monkeypatch, 0.001)
    queue = client.queue("q", ttl=TTL, attempts=2)
    await done(queue.put(b"a\n\xff", id="a"))
    for verb in ("retry", "delete"):
        assert [(await fail(queue, text)).attempt for text in ("first", "last \ud800")] == [1, 2]
        (job,) = await listed(queue.failed())
        assert (job.value, job.id, job.attempts, job.error) == (b"a\n\xff", "a", 2, "ValueError: last \ud800")
        assert await done(queue.count()) == 0 and not await done(queue.put("b", id="a"))
        assert [await done(getattr(job, verb)()) for _ in range(2)] == [True, False]
    (left,) = await listed(client.scan("q/"))
    assert left.name == "q/ids/a" and left.lease


@in_loop
async def test_a_death_costs_an_attempt_and_giving_back_costs_none(client, other):
    queue, attempts = client.queue("q", ttl=TTL, attempts=2), []
    await done(queue.put("deadly")), await done(queue.put("next"))
    for dies in (False, True, False, False, True):
        job = await enter(queue.take())
        attempts.append((job.text, job.attempt))
        if dies:
            other.revoke_lease(next(other.scan("q/taken/")).lease)
            await done(job.lost.wait_for(PATIENCE_SECONDS))
        else:
            await done(job.give_back())
        await leave(job, ValueError())
    assert attempts == [("deadly", attempt) for attempt in (1, 1, 2, 2, 2)]
    assert await take(queue) == "next"
    (job,) = await listed(queue.failed())
    assert (job.text, job.attempts, other.count("q/")) == ("deadly", 2, 1) and "died" in job.error


@pytest.mark.parametrize("is_late", [False, True])
@pytest.mark.parametrize("is_crowded", [False, True])
@in_loop
async def test_a_take_that_ends_before_its_block_costs_no_attempt(client, other, monkeypatch, is_crowded, is_late):
    """The answer to its claim does not come. A late claim arrives just before the lease is revoked."""
    queue, call, claims = client.queue("q", ttl=TTL, attempts=1), client.call, []
    half = AsyncLease if isinstance(client, AsyncClient) else Lease
    error, revoke = asyncio.CancelledError if half is AsyncLease else OutcomeUnknown, half._revoke

    def lose_answer(target, request, **options):
        if target is not IDEMPOTENT_TXN:
            return call(target, request, **options)
        claims.append(request)
        if not is_late:
            other.call(target, request)
        raise error

    def revoke_after_claim(*arguments):
        if is_late:
            other.call(IDEMPOTENT_TXN, claims[0])
        return revoke(*arguments)

    other.txn().then(*(other.queue("q").put_operation(text) for text in "abc")).commit()
    with other.queue("q", ttl=TTL).take() if is_crowded else nullcontext():
        with monkeypatch.context() as patch, pytest.raises(error):
            patch.setattr(client, "call", lose_answer)
            patch.setattr(half, "_revoke", revoke_after_claim)
            await take(queue)
        await until_count(client, "q/taken/", int(is_crowded))
        assert await take(queue) == ("b" if is_crowded else "a")
    assert not await listed(queue.failed())


def test_a_job_that_is_too_large_to_be_moved_blocks_no_other():
    with EtcdServer(flags=["--max-request-bytes=2000"]) as server, server.client(timeout=PATIENCE_SECONDS) as client:
        queue, large = client.queue("q", ttl=TTL, attempts=2), "x" * 1_850
        queue.put(large)
        for verb in ("retry", "delete"):
            queue.put("small")
            assert [asyncio.run(fail(queue)).attempt for _ in range(2)] == [1, 2]
            assert asyncio.run(take(queue)) == "small"
            assert queue.count() == 0
            (job,) = queue.failed()
            assert (job.text, job.error) == (large, "ValueError: bad") and getattr(job, verb)()
        assert client.count() == 0


def test_workers_of_the_previous_release_share_all_jobs(other):
    def run_old(code):
        start = f"import etcdkit; queue = etcdkit.Client({other.options.endpoints!r}, timeout={PATIENCE_SECONDS}, "
        start += f"namespace={other.space.namespace!r}).queue('q', attempts=1)\n"
        return subprocess.check_output([python, "-I", "-c", start + code], text=True).split()

    python, queue = released_etcd(PREVIOUS).with_name("python"), other.queue("q", ttl=TTL)
    queue.put("new", id="new"), queue.put("plain"), queue.pause()
    run_old("queue.put('old', id='old'); queue.put('delayed', id='delayed', delay=600)")
    fail_one = "try:\n with queue.take() as job: print(job.text); 1 / 0\nexcept ZeroDivisionError: pass\n"
    assert run_old(fail_one + "with queue.take() as job: print(job.text)") == ["new", "plain"]

    assert queue.stats() == QueueStats(waiting=1, delayed=1, running=0, failed=1, oldest_age=None, is_paused=True)
    assert [queue.get(name).state for name in ("new", "old", "delayed")] == ["failed", "waiting", "delayed"]
    (failed,) = queue.failed()
    assert (failed.traceback, failed.worker) == ("", None) and failed.failed_at <= datetime.now(UTC)
    queue.resume()
    assert queue.cancel("delayed") and failed.retry()
    assert [asyncio.run(take(queue)) for _ in range(2)] == ["old", "new"]


def test_the_stored_format_is_read(other):
    name = "0000000000000000005-00000123456789abcdef012"
    other.put(f"q/delayed/{name}0+", '{"id": "a", "due": 86400000000, "attempts": 2, "error": "x", "new": 1}\none\n')
    other.put(f"q/delayed/{name}0+/694d", "")
    other.put(f"q/jobs/{name}1", "{}\ntwo")
    other.put(f"q/jobs/{name}2+", "overwritten")
    other.put(f"q/failed/{name}3+", '{"attempts": 10, "error": "x"}\nthree')
    queue = other.queue("q", ttl=TTL)
    with queue.take(timeout=0) as job:
        assert (job.text, job.id, job.attempt, job.due) == ("one\n", "a", 4, datetime(1970, 1, 2, tzinfo=UTC))
    assert [asyncio.run(take(queue, 0)) for _ in range(2)] == ["{}\ntwo", "overwritten"]
    assert [(job.text, job.attempts, job.error) for job in queue.failed()] == [("three", 10, "x")]


# -- leases and cost


def test_the_lease_of_finished_ids_is_replaced_if_it_ends(other):
    queue = other.queue("q", ttl=TTL)
    queue.put("a", id="a"), queue.put("b", id="b")
    asyncio.run(take(queue))
    other.revoke_lease(other.get("q/ids/a").lease)
    with suppress(LeaseNotFound):
        asyncio.run(take(queue))
    assert not queue.count() or asyncio.run(take(queue)) == "b"


def test_a_busy_worker_needs_one_lease_and_two_log_entries_for_a_job(other, monkeypatch):
    queue = other.queue("q", ttl=TTL)
    other.txn().then(*(queue.put_operation("") for _ in range(50))).commit()
    calls, before = record_calls(other, monkeypatch), other.maintenance.status().raft_index
    for _ in range(50):
        with queue.take():
            pass
    assert [target for target, _, _ in calls].count(GRANT) == 1
    assert other.maintenance.status().raft_index - before <= 2 * 50 + 5  # leases of other tests may expire


@in_loop
async def test_a_lease_that_serves_many_jobs_is_renewed_and_replaced_if_it_ends(client, other, monkeypatch):
    def renew_often(module):
        for half in ("aio", "sync"):
            monkeypatch.setattr(f"etcdkit.client.{half}.{module}.KEEP_ALIVES_PER_TTL", TTL / 0.1)

    queue = client.queue("q", ttl=TTL)
    other.txn().then(*(queue.put_operation("") for _ in range(4))).commit()
    async with block(queue.take()):
        lease = next(other.scan("q/taken/")).lease

    renew_often("job_claims")  # Only the take: a renewal in the background would hide that it makes none.
    await asyncio.sleep(0.2)
    began_at = time.monotonic()
    async with block(queue.take()) as job:
        assert job.lost.expires_at >= began_at + TTL

    renew_often("lease")
    async with block(queue.take()) as job:
        expires_at = job.lost.expires_at
        await until(lambda: job.lost.expires_at > expires_at)
        assert not job.lost.is_set() and next(other.scan("q/taken/")).lease == lease
    other.revoke_lease(lease)
    async with block(queue.take()) as job:
        assert job.attempt == 1


@pytest.mark.parametrize("is_crowded", [False, True])
def test_a_late_copy_of_a_claim_takes_no_job(other, server, monkeypatch, is_crowded):
    queue = other.queue("q", ttl=TTL)
    other.txn().then(*(queue.put_operation(str(number)) for number in range(6))).commit()
    with Client(server.endpoint, namespace=other.space.namespace, timeout=PATIENCE_SECONDS) as rival:
        held = [rival.queue("q", ttl=TTL).take().__enter__()] if is_crowded else []
        calls = record_calls(other, monkeypatch)
        with queue.take():
            pass
        with queue.take() as job:
            job.give_back()
        for target, request, _ in calls:
            if target is IDEMPOTENT_TXN:
                with suppress(LeaseNotFound):
                    rival.call(target, request)
        assert other.count("q/taken/") == len(held) and queue.count() == 5
        for job in held:
            job.__exit__()


@pytest.mark.parametrize("jobs", [1, 3])
@in_loop
async def test_a_busy_worker_goes_on_after_the_queue_was_deleted(client, other, monkeypatch, jobs):
    monkeypatch.setattr("etcdkit.client.queues.backlog.CROWDED_SECONDS", TTL)
    queue, rival = client.queue("q", ttl=TTL), other.queue("q", ttl=TTL)
    other.txn().then(*(rival.put_operation("old") for _ in range(3))).commit()
    with rival.take() as held:
        await take(queue)
        held.give_back()
    assert other.count("q/workers/") == 1
    other.delete_prefix("q/")
    other.txn().then(*(rival.put_operation(str(number)) for number in range(jobs))).commit()
    assert await take(queue) == "0"


@pytest.mark.parametrize("jobs", [1, 3])
def test_a_take_that_loses_each_race_ends_at_its_timeout(other, monkeypatch, jobs):
    def lose_race(*arguments, **options):
        assert time.monotonic() < deadline

    queue, deadline = other.queue("q", ttl=TTL), time.monotonic() + PATIENCE_SECONDS
    other.txn().then(*(queue.put_operation("") for _ in range(jobs))).commit()
    monkeypatch.setattr("etcdkit.client.sync.jobs.claim_job", lose_race)
    monkeypatch.setattr("etcdkit.client.sync.jobs.REQUEST_SECONDS_MIN", 0)
    with pytest.raises(TimeoutError, match="no free job"):
        asyncio.run(take(queue, 0.2))


def test_an_idle_worker_waits_longer_for_a_rivals_claim_if_the_cluster_is_slow(other, server, monkeypatch):
    def draw_pause(step_seconds):
        steps.append(step_seconds)
        if len(steps) == 1:
            rival.put("a")
        elif len(steps) == 2:
            with rival.take() as job:
                taken.append(job.text)
            rival.put("b")
        return 0.0

    def answer_slowly(*arguments, **options):
        time.sleep(0.1)
        return call(*arguments, **options)

    steps, taken, call = [], [], other.call
    monkeypatch.setattr("etcdkit.client.sync.job_search._draw_pause", draw_pause)
    monkeypatch.setattr(other, "call", answer_slowly)
    with Client(server.endpoint, namespace=other.space.namespace, timeout=PATIENCE_SECONDS) as client:
        rival = client.queue("q", ttl=TTL)
        assert asyncio.run(take(other.queue("q", ttl=TTL))) == "b"
    assert taken == ["a"] and steps[1] >= 0.2


def test_a_worker_takes_a_job_again_that_a_restore_has_brought_back(other, monkeypatch):
    """A restore without a bump leaves the job's key, at a revision below that of the worker's claim."""
    queue, call = other.queue("q", ttl=TTL), other.call
    queue.put("a")
    (job,) = other.scan("q/jobs/")
    asyncio.run(take(queue))
    other.put(job.key, job.value)

    def answer_as_restored(target, request, **options):
        answer = call(target, request, **options)
        if target is method.KV_TXN_READ:
            answer.header.revision = job.mod_revision
        return answer

    monkeypatch.setattr(other, "call", answer_as_restored)
    assert asyncio.run(take(queue, 0)) == "a"


@pytest.mark.parametrize("error", [None, ValueError()])
def test_a_release_with_an_unknown_outcome_ends_the_lease(other, monkeypatch, error):
    queue, call = other.queue("q", ttl=TTL), other.call

    def lose(target, request, **options):
        if target is IDEMPOTENT_TXN:
            raise OutcomeUnknown
        return call(target, request, **options)

    queue.put("a")
    job = queue.take().__enter__()
    with monkeypatch.context() as patch, pytest.raises(OutcomeUnknown) if error is None else nullcontext():
        patch.setattr(other, "call", lose)
        job.__exit__(error and ValueError, error)
    with queue.take(timeout=0) as job:
        assert job.attempt == 2


@pytest.mark.parametrize("folder", ["jobs/", "delayed/ due", "delayed/ soon", "delayed/ later", "failed/"])
def test_a_take_covers_few_keys_however_long_the_queue_is(other, monkeypatch, folder):
    """Upstream visits each key that it counts."""
    folder, _, when = folder.partition(" ")
    queue, prefix = other.queue("q", ttl=TTL), other.space.key(f"q/{folder}")
    monkeypatch.setattr("etcdkit.client.sync.job_search.LOOKAHEAD_SECONDS", 2_000)
    now = time.time_ns() // 1000 + {"soon": 1_000, "later": 9_000}.get(when, -9) * 1_000_000
    for batch in range(50):
        first = now + batch * 1_000 if when else other.put("other", "")
        puts = [encode(prefix, first + (number if when else 0), PLAIN, b"") for number in range(100)]
        other.call(method.KV_TXN, txn_request([], puts))
    other.txn().then(*(queue.put_operation("") for _ in range(120))).commit()
    monkeypatch.setattr("etcdkit.client.queues.backlog.PAGE_SECONDS", 0)
    asyncio.run(take(queue))
    calls = record_calls(other, monkeypatch)
    for _ in range(119):
        asyncio.run(take(queue))
    reads = [answer.responses for target, _, answer in calls if target is method.KV_TXN_READ]
    assert 119 <= len(reads) < 130
    assert max(sum(each.response_range.count for each in answers) for answers in reads) < 1_000


def test_a_worker_finds_the_jobs_behind_its_horizon(other, server):
    queue = other.queue("q", ttl=TTL)
    for burst in range(3):
        other.txn().then(*(queue.put_operation(f"{burst} {number:03}") for number in range(120))).commit()
        for _ in range(40):
            other.put("other", "")
    other.put(f"q/jobs/{10**18}-{'0' * 24}", "copied from another cluster")
    texts = [asyncio.run(take(queue, 0)) for _ in range(361)]
    assert texts == sorted(texts) and other.count("q/") == 0


# -- schedules


@in_loop
async def test_each_due_time_becomes_one_job(client, other):
    queue, began = client.queue("q", ttl=TTL), datetime.now(UTC)
    async with AsyncExitStack() as held:
        for each in (queue, other.queue("q")):
            await held.enter_async_context(block(each.schedule("tick", "a", every=timedelta(seconds=0.1))))
        await asyncio.to_thread(wait_until, lambda: other.queue("q").count() >= 5, "five jobs")
    dues = []
    while await done(queue.count()):
        async with block(queue.take()) as job:
            assert job.text == "a" and job.due.microsecond % 100_000 == 0
            dues.append(job.due)
    assert all(earlier < later for earlier, later in pairwise([began, *dues, datetime.now(UTC)]))
    await asyncio.sleep(0.3)
    assert await done(queue.count()) == 0


@in_loop
async def test_a_schedule_outlasts_a_close_and_catches_up_with_one_job(client, other):
    queue, hour = client.queue("q", ttl=TTL), 3_600_000_000
    async with block(queue.schedule("report", "a", cron="0 0 1 1 *", timezone="Asia/Tokyo")):
        await done(client.close())
        cursor = json.loads(other.get("q/schedules/report").text)
        then = cursor["due"] - 30_000 * hour
        old = {"due": then, "next": then + hour, "clock": then, "runs": [[then, then]]}
        other.put("q/schedules/report", json.dumps(cursor | old | {"timer": 0}))
        async with block(queue.take(timeout=PATIENCE_SECONDS)) as job:
            assert f"{job.due:%m-%d %H}" == "12-31 15" and datetime.now(UTC) - job.due < timedelta(days=367)
        assert await done(queue.count()) == 0


@in_loop
async def test_the_timer_tells_a_new_holder_that_its_clock_is_right(client, other):
    queue, key, year = client.queue("q", ttl=TTL), "q/schedules/report", 365 * 86_400 * 1_000_000
    async with block(queue.schedule("report", "a", every=timedelta(days=365))):
        pass
    cursor = json.loads(other.get(key).text)
    # As if it was written a year ago. The timer's end stays, so it shows that year.
    then = cursor["clock"] - year
    old = {"due": then, "next": cursor["next"] - year, "clock": then, "runs": [[then, then]]}
    other.put(key, json.dumps(cursor | old))
    async with block(queue.schedule("report", "a", every=timedelta(days=365))):
        assert await take(queue) == "a"
    # A holder that has to ask gives up the timer.
    assert json.loads(other.get(key).text)["timer"] == cursor["timer"] != 0


@pytest.mark.parametrize(
    ("timetable", "text"),
    [({"every": 3600}, "every 3600000000 us"), ({"cron": "0 * * * *", "timezone": "UTC"}, "0 * * * * in UTC")],
)
def test_the_stored_cursor_is_continued(other, timetable, text):
    stored = {"timetable": text, "due": 0, "next": 3_600_000_000, "clock": 0, "runs": [[0, 0]], "begun": [text]}
    other.put("q/schedules/report", json.dumps(stored | {"asked_at": None, "asked_for": "", "new": 1}))
    queue = other.queue("q", ttl=TTL)

    with queue.schedule("report", "a", **timetable), queue.take(timeout=PATIENCE_SECONDS) as job:
        cursor = json.loads(other.get("q/schedules/report").text)

    assert (job.text, job.due.minute) == ("a", 0)
    assert (cursor["timetable"], cursor["begun"], cursor["runs"][0]) == (text, [text], [0, 0])


@pytest.mark.parametrize("program", ["ours", "3.5.37"])
def test_a_role_for_the_prefix_is_enough(program):
    executable = "" if program == "ours" else str(go_etcd(program) / "etcd")
    with EtcdServer(executable=executable, root_password="secret") as server:
        with server.client(timeout=PATIENCE_SECONDS) as root:
            for name, prefix in (("worker", "app/q/"), ("writer", "app/q/jobs/")):
                root.auth.add_user(name, "secret"), root.auth.add_role(name), root.auth.grant_role(name, name)
                root.auth.grant(name, "READWRITE", prefix=prefix)
        worker, writer = (
            Client(server.endpoint, user=name, password="secret", namespace="app/", timeout=PATIENCE_SECONDS)
            for name in ("worker", "writer")
        )
        with worker, writer:
            queue = worker.queue("q", attempts=1)
            writer.queue("q").put("a"), writer.queue("q").put("b"), queue.put("c", id="c", delay=0.01)
            asyncio.run(fail(queue))
            assert all(job.retry() for job in queue.failed())
            assert sorted(asyncio.run(take(queue)) for _ in range(3)) == ["a", "b", "c"]
            with queue.schedule("tick", "d", every=0.1):
                assert asyncio.run(take(queue)) == "d"
