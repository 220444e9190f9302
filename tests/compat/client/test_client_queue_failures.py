"""How an attempt can end badly, and what the job then says: with both clients, on ours and on Go's etcd."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext

import pytest

from etcdkit import AsyncClient, LeaseLost, QueueEmpty, delete
from etcdkit.client.core.holder import default_holder
from etcdkit.client.queues.tracebacks import TRACEBACK_BYTES_MAX
from etcdkit.client.sync.job_claims import claim_job
from tests.compat.client.queue_steps import TTL, take
from tests.support.client_halves import beside, block, done, enter, in_loop, leave, listed
from tests.support.patience import PATIENCE_SECONDS

pytestmark = [pytest.mark.slow(order=4), pytest.mark.usefixtures("patient_requests")]


def put_with_deaths(client, text, deaths):
    """Leave the keys of a job whose workers have died so often."""
    client.queue("q").put(text)
    job = list(client.queue("q").jobs("waiting"))[-1]
    for number in range(deaths):
        client.put(f"q/jobs/{job.name}/{number + 1:x}", f"host-{number}:1 token")


@contextmanager
def raised_in_group():
    def connect():
        password = "hunter" + "2"
        raise ConnectionRefusedError(f"smtp:{len(password)}")

    try:
        connect()
    except OSError as error:
        yield ExceptionGroup("tasks", [error])


@in_loop
async def test_an_empty_queue_has_an_error_of_its_own(client):
    with pytest.raises(QueueEmpty) as raised:
        await take(client.queue("q"), 0.05)
    assert isinstance(raised.value, TimeoutError)


@in_loop
async def test_a_failed_job_shows_its_cause_but_no_variable(client):
    queue = client.queue("q", ttl=TTL, attempts=1)
    long = RuntimeError("é" * 50_000 + " the end")
    with raised_in_group() as group:
        long.__cause__ = group.exceptions[0]
    for error in (group, long):
        await done(queue.put("a"))
        await leave(await enter(queue.take()), error)
    grouped, cut = await listed(queue.failed())
    assert "smtp:7" in grouped.error and "in connect" in grouped.traceback and "hunter2" not in grouped.traceback
    assert "smtp:7" in cut.traceback and cut.traceback.endswith("the end\n")
    assert len(cut.traceback.encode()) <= TRACEBACK_BYTES_MAX and len(cut.error) == 1_000


@in_loop
async def test_fail_ends_a_job_that_has_attempts_left(client, other):
    queue = client.queue("q", ttl=TTL)
    await done(queue.put("a")), await done(queue.put("b"))
    async with block(queue.take()) as job:
        await done(job.fail("no such picture"))
        with pytest.raises(LeaseLost):
            await done(job.finish())
    async with block(queue.take()) as job:
        other.delete_prefix("q/taken/")
        with pytest.raises(LeaseLost):
            await done(job.fail("too late"))
    (failed,) = await listed(queue.failed())
    assert (failed.text, failed.error, failed.attempts, failed.worker) == ("a", "no such picture", 1, default_holder())
    assert await done(queue.count()) == 1


@in_loop
async def test_a_job_that_is_given_back_for_later_lets_others_pass_and_costs_no_attempt(client):
    queue = client.queue("q", ttl=TTL, attempts=1)
    await done(queue.put("a")), await done(queue.put("b"))
    async with block(queue.take()) as job:
        began_at = time.monotonic()
        await done(job.give_back(delay=0.5))
    assert await take(queue) == "b"
    async with block(queue.take()) as job:
        assert (job.text, job.attempt) == ("a", 1) and time.monotonic() - began_at >= 0.5


@in_loop
async def test_jobs_whose_workers_have_died_run_one_at_a_time_beside_sound_ones(client, other):
    queue = client.queue("q", ttl=TTL)
    for number in range(60):  # more than a page
        put_with_deaths(other, f"suspect {number}", 1)
    other.queue("q").put("sound")
    async with block(queue.take()) as job:
        assert (job.text, job.attempt) == ("suspect 0", 2)
        assert await beside(client, take(queue)) == "sound"
        with pytest.raises(QueueEmpty):
            await beside(client, take(queue, 0))
        assert await take(queue) == "suspect 1"  # a caller does not wait for itself
        waiting = beside(client, take(queue))
    assert await waiting == "suspect 2"


@pytest.mark.parametrize(("deaths", "attempts"), [(2, 10), (1, 2)])
@in_loop
async def test_no_job_starts_beside_one_that_is_near_its_end(client, other, deaths, attempts):
    put_with_deaths(other, "suspect", deaths)
    other.queue("second").put("sound")
    async with block(client.queue("q", ttl=TTL, attempts=attempts).take()):
        with pytest.raises(QueueEmpty):
            await beside(client, take(client.queue("second"), 0))
        waiting = beside(client, take(client.queue("second")))
    assert await waiting == "sound"


@pytest.mark.parametrize("deaths", [1, 2])
@in_loop
async def test_a_job_whose_workers_have_died_can_wait_for_another_one(client, other, deaths, monkeypatch):
    monkeypatch.setattr("etcdkit.client.queues.quarantine.HOLD_BACK_SECONDS_MAX", 0.2)
    put_with_deaths(other, "whole", deaths)
    put_with_deaths(other, "part", 1)
    queue = client.queue("q", ttl=TTL)
    async with block(queue.take()):
        assert await beside(client, take(queue)) == "part"


def test_a_job_that_has_killed_its_workers_names_the_last_one(other):
    queue = other.queue("q", ttl=TTL, attempts=2)
    put_with_deaths(other, "deadly", 2)
    queue.put("next")
    assert asyncio.run(take(queue)) == "next"
    assert [(job.attempts, job.worker) for job in queue.failed()] == [(2, "host-1:1")]


def die_in_take(client, queue):
    """Leave the keys that a process leaves if it dies in the next job. Return that job's attempt."""
    with queue.take(timeout=PATIENCE_SECONDS) as job:
        record = max(client.scan("q/jobs/"), key=lambda kv: kv.create_revision)
        job.give_back()
    client.put(record.key, record.value)
    return job.attempt


@pytest.mark.parametrize(
    ("raised", "attempts", "has_neighbour", "expected"),
    [
        (2, 3, False, [3, 4]),  # any job may start beside its last attempt
        (0, 3, True, [1, 2, 3, 4]),  # a job has started before it
        (0, 3, False, [1, 2, 3]),
        (0, 1, True, [1]),
    ],
)
def test_a_death_beside_other_jobs_does_not_end_a_job(other, raised, attempts, has_neighbour, expected, monkeypatch):
    monkeypatch.setattr("etcdkit.client.queues.quarantine._BUSY", set())  # without the jobs that other tests have left
    queue = other.queue("q", ttl=TTL, attempts=attempts)
    other.put(f"q/jobs/{5:019}-{'0' * 24}+", f'{{"attempts": {raised}}}\na')
    other.queue("second").put("neighbour")
    with other.queue("second", ttl=TTL).take() if has_neighbour else nullcontext():
        assert [die_in_take(other, queue) for _ in expected] == expected
        with pytest.raises(QueueEmpty):
            asyncio.run(take(queue, 0))
    assert [job.attempts for job in queue.failed()] == expected[-1:]


def test_the_extra_attempt_bars_other_jobs_and_can_be_given_back(other):
    queue = other.queue("q", ttl=TTL, attempts=10)
    other.put(f"q/jobs/{5:019}-{'0' * 24}+", '{"attempts": 9}\na')
    die_in_take(other, queue)
    other.queue("second").put("sound")
    with queue.take() as job, ThreadPoolExecutor() as threads:
        with pytest.raises(QueueEmpty):
            threads.submit(asyncio.run, take(other.queue("second"), 0)).result()
        job.give_back(delay=0.01)
    assert asyncio.run(take(queue)) == "a"


def test_a_worker_that_is_overtaken_learns_to_claim_further_ahead(other, monkeypatch):
    def overtake_and_claim(*arguments, **options):
        claims.append(arguments)
        other.txn().then(*(delete(kv.key) for kv in list(other.scan("q/jobs/"))[:5])).commit()
        return claim_job(*arguments, **options)

    queue, claims = other.queue("q", ttl=TTL), []
    other.txn().then(*(queue.put_operation("a") for _ in range(60))).commit()
    monkeypatch.setattr("etcdkit.client.queues.backlog.CROWDED_SECONDS", TTL)
    monkeypatch.setattr("etcdkit.client.sync.jobs.claim_job", overtake_and_claim)
    asyncio.run(take(queue))
    claims.clear()
    assert [asyncio.run(take(queue)) for _ in range(4)] == ["a"] * 4 and len(claims) == 4


def test_a_busy_worker_lets_go_of_a_claim_that_a_restore_has_brought_back(other):
    queue, deadline = other.queue("q", ttl=2), time.monotonic() + PATIENCE_SECONDS
    queue.put("in the backup")
    with queue.take():
        backup = list(other.scan("q/"))
    for kv in backup:
        other.put(kv.key, kv.value, lease=kv.lease)
    while queue.put("later") and asyncio.run(take(queue)) != "in the backup":
        assert time.monotonic() < deadline


def test_the_loss_of_a_job_names_a_blocked_event_loop(server, other):
    async def block_loop():
        async with AsyncClient(server.endpoint, namespace=other.space.namespace, timeout=PATIENCE_SECONDS) as client:
            async with client.queue("q", ttl=2).take() as job:
                time.sleep(job.lost.expires_at - time.monotonic())

    other.queue("q").put("a")
    with pytest.raises(LeaseLost, match="the event loop was blocked"):
        asyncio.run(block_loop())


def test_a_header_with_wrong_types_stops_no_take(other):
    other.put(f"q/jobs/{5:019}-{'0' * 24}+", '{"attempts": "2", "id": 7, "due": 99999999999999999999}\na')
    with other.queue("q", ttl=TTL).take() as job:
        assert (job.text, job.attempt, job.id, job.due) == ("a", 1, None, None)
