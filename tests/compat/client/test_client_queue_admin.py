"""What an operator sees of a queue, and can do to it: with both clients, on ours and on Go's etcd."""

import asyncio
import time
from datetime import UTC, datetime, timedelta

import pytest

from etcdkit import Client, JobRunning, NoSpace, QueueEmpty, QueueStats
from etcdkit.client.core.holder import default_holder
from etcdkit.client.queues.format import HAS_TIME
from etcdkit.client.rpc import method
from etcdkit.client.sync.job_admin import QueueAdmin, find_queues
from etcdkit.testing import EtcdServer
from tests.compat.client.queue_steps import TTL, fail, record_calls, set_pause, take
from tests.support.client_halves import beside, block, done, in_loop, listed
from tests.support.faults.alarms import raise_space_alarm
from tests.support.patience import PATIENCE_SECONDS, until

pytestmark = [pytest.mark.slow(order=4), pytest.mark.usefixtures("patient_requests")]

STATES = ("waiting", "delayed", "running", "failed")


@in_loop
async def test_each_job_is_counted_listed_and_found_in_its_state(client, other):
    queue, began = client.queue("q", ttl=TTL, attempts=1), datetime.now(UTC)
    assert await done(queue.stats()) == QueueStats(0, 0, 0, 0, None, is_paused=False)
    for state in ("failed", "running", "waiting"):
        await done(queue.put(state, id=state))
    await done(queue.put("delayed", id="delayed", delay=3600))
    other.queue("q/jobs/0").put("of another queue"), other.put("q/failed/note", "")
    await fail(queue)
    async with block(queue.take()):
        assert (await done(queue.stats()))[:4] == (1, 1, 1, 1)
        jobs = {state: await done(queue.get(state)) for state in STATES}
        for state, job in jobs.items():
            assert (job.state, job.text, job.id) == (state, state, state)
            assert [each.name for each in await listed(queue.jobs(state))] == [job.name]
            assert QueueAdmin(other.call, other.space.key("q/")).find(job.name).id == state
    assert [job.attempts for job in jobs.values()] == [0, 0, 1, 1]
    assert [job.worker for job in jobs.values()] == [None, None, default_holder(), default_holder()]
    assert began - timedelta(seconds=1) < jobs["waiting"].ready_at <= jobs["failed"].failed_at <= datetime.now(UTC)
    assert jobs["delayed"].ready_at >= began + timedelta(hours=1)
    assert [await done(queue.get(name)) for name in ("running", "unknown")] == [None, None]


def test_stats_reads_no_values(other, monkeypatch):
    queue = other.queue("q", ttl=TTL, attempts=1)
    monkeypatch.setattr("etcdkit.client.sync.job_admin.COUNT_PAGE_KEYS", 2)
    for delay in (0, 0, 0, 0, 0, 600):
        queue.put("x" * 10_000, delay=delay)
    asyncio.run(fail(queue))
    calls = record_calls(other, monkeypatch)
    assert queue.stats()[:4] == (4, 1, 0, 1)
    assert sum(answer.ByteSize() for _, _, answer in calls) < 10_000


def test_the_age_is_that_of_the_first_waiting_job_if_its_key_has_a_time(other):
    def age():
        found = other.queue("q").stats().oldest_age
        return found and round(found / timedelta(hours=1))

    def write(revision, position, seconds):
        other.put(f"q/jobs/{revision:019}-{position:04x}{seconds:08x}{'0' * 12}", "")

    now = int(time.time())
    write(9, HAS_TIME, now - 3600)
    assert age() == 1
    other.put(f"q/delayed/{(now - 7200) * 10**6:019}-{'0' * 24}+", "{}\n")
    assert age() == 2
    for revision, (position, seconds) in enumerate([(0, now), (HAS_TIME, 5), (HAS_TIME, now + 10**6)]):
        write(8 - revision, position, seconds)
        assert age() is None


def test_an_id_leads_to_its_job_after_each_move(other, monkeypatch):
    def find():
        with monkeypatch.context() as patch:
            calls = record_calls(other, patch)
            return queue.get("a").state, len(calls)

    queue = other.queue("q", ttl=TTL, attempts=1)
    queue.put("a", id="a")
    asyncio.run(fail(queue))
    assert find() == ("failed", 2)
    next(queue.failed()).retry()
    assert find() == ("waiting", 2)
    set_pause(monkeypatch, 100)
    asyncio.run(fail(other.queue("q", ttl=TTL)))
    assert find() == ("delayed", 2)


@in_loop
async def test_cancel_removes_any_job_but_a_running_one(client, other):
    queue = client.queue("q", ttl=TTL, attempts=1)
    for state in ("failed", "running", "waiting"):
        await done(queue.put(state, id=state))
    await done(queue.put("delayed", id="delayed", delay=3600))
    await fail(queue)
    async with block(queue.take()):
        with pytest.raises(JobRunning):
            await done(queue.cancel("running"))
        for state in ("waiting", "delayed", "failed"):
            assert [await done(queue.cancel(state)) for _ in range(2)] == [True, False]
    assert not await done(queue.put("again", id="waiting"))
    assert [kv.name for kv in other.scan("q/") if not kv.lease] == []


def test_a_record_that_is_out_of_date_removes_nothing(other):
    queue, admin = other.queue("q", ttl=TTL, attempts=1), QueueAdmin(other.call, other.space.key("q/"))
    queue.put("a", id="a")
    waiting = queue.get("a")
    with queue.take() as job:
        with pytest.raises(JobRunning):
            admin.remove(waiting)
        job.fail("bad")
    assert not admin.remove(waiting) and queue.get("a").error == "bad"
    with pytest.raises(ValueError, match="only a failed job"):
        admin.retry(waiting)


def test_a_job_can_be_cancelled_in_a_full_store():
    with EtcdServer() as server, server.client(timeout=PATIENCE_SECONDS) as client:
        queue = client.queue("q")
        queue.put("a", id="a")
        raise_space_alarm(client)
        with pytest.raises(NoSpace):
            queue.put("b")
        assert queue.cancel("a") and client.count() == 0


@in_loop
async def test_a_paused_queue_accepts_jobs_and_wakes_its_workers_when_it_resumes(client, other, monkeypatch):
    monkeypatch.setattr("etcdkit.client.queues.backlog.PAGE_SECONDS", TTL)
    for half in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{half}.job_search.LOOKAHEAD_SECONDS", 3_000)
    queue = client.queue("q", ttl=TTL)
    await done(queue.put("a")), await done(queue.put("b"))
    assert await take(queue) == "a"
    other.queue("q").pause()
    with pytest.raises(QueueEmpty):  # it remembers the next job, so only the claim can refuse
        await take(queue, 0)
    calls = record_calls(client, monkeypatch)
    waiting = beside(client, take(queue))
    await until(lambda: calls)
    assert other.queue("q").put("c") and other.queue("q").stats().is_paused
    await asyncio.sleep(0.6)
    assert [target for target, _, _ in calls] == [method.KV_TXN_READ]
    await done(queue.resume())
    assert await waiting == "b"


@in_loop
async def test_the_loop_over_failed_jobs_outlasts_a_compaction_and_ends(client, other, monkeypatch):
    for half in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{half}.job_admin.LIST_PAGE_KEYS", 2)
    queue, seen = client.queue("q", ttl=TTL, attempts=1), []
    for text in "abcde":
        await done(queue.put(text)), await fail(queue)

    async def retry_and_fail(job):
        seen.append((job.text, await done(job.retry())))
        await fail(queue)
        other.maintenance.compact(other.put("other", ""))

    if isinstance(client, Client):
        for job in queue.failed():
            await retry_and_fail(job)
    else:
        async for job in queue.failed():
            await retry_and_fail(job)
    assert seen == [(text, True) for text in "abcde"]


def test_queues_are_found_by_their_keys_without_reading_all_jobs(other, monkeypatch):
    for _ in range(10):
        other.txn().then(*(other.queue("a").put_operation("") for _ in range(100))).commit()
    other.queue("a/jobs/nested").put("", delay=60), other.queue("b").pause()
    with other.queue("c").schedule("hourly", "", every=3600):
        pass
    other.put("user/paused", "true"), other.put("user/schedules/monday", "{}"), other.put("user/jobs/1", "")
    calls, namespace = record_calls(other, monkeypatch), other.space.namespace
    names = [name.removeprefix(namespace) for name in find_queues(other.call, namespace)]
    assert names == [b"a", b"a/jobs/nested", b"b", b"c"]
    assert sum(len(answer.kvs) for _, _, answer in calls) < 50


@pytest.mark.parametrize(
    ("call", "error", "text"),
    [
        (lambda queue: next(queue.jobs("done")), ValueError, "unknown state 'done'"),
        (lambda queue: queue.get(7), TypeError, "id must be text"),
        (lambda queue: queue.cancel(""), ValueError, "id must not be empty"),
    ],
)
def test_bad_arguments_are_named(other, call, error, text):
    with pytest.raises(error, match=text):
        call(other.queue("q"))
