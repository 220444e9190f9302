"""`queue.work` with bad jobs, outages and shutdowns: with both clients, on ours and on Go's etcd."""

import asyncio
import functools
import signal
import sys
import threading
import time

import pytest

from etcdkit import AsyncClient, AuthFailed, Client, LeaseLost, NotSent, put
from etcdkit.client.rpc import method
from etcdkit.testing import EtcdServer
from tests.compat.client.queue_steps import TTL, set_pause
from tests.support.client_halves import HALVES, block, done, enter, in_loop, leave
from tests.support.faults.alarms import raise_space_alarm
from tests.support.patience import PATIENCE_SECONDS, until, wait_until

pytestmark = pytest.mark.slow(order=4)


@pytest.fixture(autouse=True)
def short_pauses(monkeypatch):
    set_pause(monkeypatch, 0.01)
    for half in ("aio", "sync"):
        monkeypatch.setattr(f"etcdkit.client.{half}.job_attempt.OUTAGE_PAUSE_SECONDS", 0.05)
        monkeypatch.setattr(f"etcdkit.client.{half}.job_worker.RETRY_SECONDS", 0.05)


def work(client, handler, attempts=1, ttl=TTL, **options):
    """Return a worker for a coroutine function. With the synchronous client, each call has an event loop."""
    plain = handler if isinstance(client, AsyncClient) else lambda job: asyncio.run(handler(job))
    return client.queue("q", ttl=ttl, attempts=attempts).work(plain, **options)


class Stuck:
    """A handler that runs until `may_end` is set, and then tries to finish its job."""

    def __init__(self):
        self.jobs, self.ends, self.may_end = [], [], threading.Event()

    async def __call__(self, job):
        self.jobs.append(job)
        try:
            await until(self.may_end.is_set)
            await done(job.finish(put(f"done/{job.text}", str(job.attempt))))
            self.ends.append("finished")
        except (asyncio.CancelledError, LeaseLost) as error:
            self.ends.append(type(error))
            raise

    async def until_refused(self, client):
        """The first call is cancelled; in a thread, its `finish` is refused."""
        await until(self.jobs[0].lost.is_set)
        self.may_end.set()
        await until(lambda: self.ends)
        assert self.ends[0] is (asyncio.CancelledError if isinstance(client, AsyncClient) else LeaseLost)


@in_loop
async def test_bad_jobs_are_logged_and_stop_no_other(client, other, caplog):
    async def handle(job):
        if job.text == "exit":
            sys.exit(1)
        await done(job.finish(put(f"done/{1 / int(job.text)}", "")))

    queue = other.queue("q")
    for text in ("0", "exit", b"\xff", "1"):
        queue.put(text)
    async with block(work(client, handle, attempts=2)):
        await until(lambda: not queue.count())
    failed = sorted((job.error.partition(":")[0], job.attempts) for job in queue.failed())
    assert failed == [("SystemExit", 2), ("UnicodeDecodeError", 2), ("ZeroDivisionError", 2)]
    assert other.count("done/") == 1 and caplog.text.count("in handle\n") == 6


@in_loop
async def test_it_runs_so_many_jobs_at_a_time_and_watches_once(client, other, monkeypatch):
    queue, stuck, watches, open_watch = other.queue("q"), Stuck(), [], client.open_watch
    monkeypatch.setattr(client, "open_watch", lambda request: watches.append(request) or open_watch(request))
    async with block(work(client, stuck, concurrency=3)):
        await until(lambda: watches)
        await asyncio.sleep(0.2)
        assert len(watches) == 1
        other.txn().then(*(queue.put_operation(text) for text in "abcde")).commit()
        await until(lambda: len(stuck.jobs) == 3)
        await asyncio.sleep(0.2)
        assert queue.stats()[:3] == (2, 0, 3)
        stuck.may_end.set()
        await until(lambda: not queue.count())
    assert other.count("done/") == 5


@in_loop
async def test_the_end_waits_for_a_running_job_and_takes_no_other(client, other):
    def end_during_the_grace():
        wait_until(worker._orders.stopping.is_set)
        time.sleep(0.3)
        stuck.may_end.set()

    queue, stuck = other.queue("q"), Stuck()
    queue.put("a"), queue.put("b")
    async with block(work(client, stuck, grace=PATIENCE_SECONDS)) as worker:
        await until(lambda: stuck.jobs)
        threading.Thread(target=end_during_the_grace).start()
    assert stuck.ends == ["finished"] and [(job.text, job.attempts) for job in queue.jobs("waiting")] == [("b", 0)]


@in_loop
async def test_a_job_that_outlasts_the_grace_is_given_back_without_an_attempt(client, other):
    queue, stuck = other.queue("q"), Stuck()
    queue.put("a")
    async with block(work(client, stuck, grace=0.1)):
        await until(lambda: stuck.jobs)
    await stuck.until_refused(client)
    await until(lambda: [job.attempts for job in queue.jobs("waiting")] == [0])


@in_loop
async def test_a_handler_that_passes_its_time_limit_has_failed(client, other, caplog):
    queue, stuck = other.queue("q"), Stuck()
    queue.put("a")
    async with block(work(client, stuck, time_limit=0.2)):
        await until(lambda: queue.stats().failed)
        if isinstance(client, Client):
            queue.put("b")
            await until(lambda: "keeps its slot" in caplog.text)
            await asyncio.sleep(0.2)
            assert len(stuck.jobs) == 1
            assert queue.stats().waiting == 1
        await stuck.until_refused(client)
    assert next(queue.failed()).error == "TimeoutError: the handler has passed its time limit of 0.2 s"


@in_loop
async def test_a_lost_job_is_taken_from_its_handler_and_costs_no_attempt(client, other):
    queue, stuck = other.queue("q"), Stuck()
    queue.put("a")
    async with block(work(client, stuck)):
        await until(lambda: stuck.jobs)
        other.delete_prefix("q/taken/")
        if isinstance(client, AsyncClient):
            await until(lambda: stuck.ends)
        await stuck.until_refused(client)
        await until(lambda: other.get("done/a"))
    assert other.get("done/a").text == "1"


@in_loop
async def test_a_handler_may_go_on_after_its_own_end_of_the_job(client, other):
    async def handle(job):
        await done({"finish": job.finish, "fail": lambda: job.fail("no")}[job.text]())
        await asyncio.sleep(0.3)
        ends.append(job.text)

    queue, ends = other.queue("q"), []
    queue.put("finish"), queue.put("fail")
    async with block(work(client, handle, attempts=5, concurrency=2)):
        await until(lambda: len(ends) == 2)
    assert queue.stats()[:4] == (0, 0, 0, 1)


def test_a_finish_whose_answer_is_slow_is_not_taken_for_a_loss(server, other, monkeypatch, caplog):
    """The job's watch sees the deletion of its claim first."""

    async def handle(job):
        async def answer_late(target, request, **options):
            answer = await call(target, request, **options)
            if target is method.KV_TXN:
                await job.lost.wait()
                await asyncio.sleep(0.3)
            return answer

        monkeypatch.setattr(client, "call", answer_late)
        ends.append(bool(await job.finish(put("done", ""))))

    async def scenario():
        async with client, work(client, handle, grace=PATIENCE_SECONDS):
            await until(lambda: other.get("done"))

    client, ends = AsyncClient(server.endpoint, namespace=other.space.namespace, timeout=PATIENCE_SECONDS), []
    call = client.call
    other.queue("q").put("a")
    asyncio.run(scenario())
    assert ends == [True] and "is lost" not in caplog.text


@in_loop
async def test_a_transient_error_of_the_handler_costs_no_attempt(client, other):
    async def handle(job):
        attempts.append(job.attempt)
        if len(attempts) < 3:
            raise ExceptionGroup("tasks", [NotSent()])

    queue, attempts = other.queue("q"), []
    queue.put("a")
    async with block(work(client, handle)):
        await until(lambda: not queue.count())
    assert attempts == [1, 1, 1] and not queue.stats().failed


@pytest.mark.parametrize("half", HALVES)
@pytest.mark.parametrize("fault", ["full store", "outage"])
def test_it_outlasts_a_fault_of_the_cluster_without_an_attempt(half, fault, caplog):
    async def scenario(server, other):
        client, stuck = HALVES[half](server.endpoint, timeout=2), Stuck()
        other.queue("q").put("a"), other.queue("q").put("b")
        async with block(client), block(work(client, stuck, ttl=3 if fault == "outage" else TTL)):
            await until(lambda: stuck.jobs)
            if fault == "outage":
                server.member.kill()
                await until(lambda: "is lost" in caplog.text)
                await asyncio.to_thread(server.member.start)
                stuck.may_end.set()
            else:
                raise_space_alarm(other)
                stuck.may_end.set()
                await until(lambda: "takes no jobs" in caplog.text)
                other.maintenance.disarm()
            await until(lambda: not other.queue("q").count())

    with EtcdServer() as server, server.client(timeout=PATIENCE_SECONDS) as other:
        asyncio.run(scenario(server, other))
        assert [kv.text for kv in other.scan("done/")] == ["1", "1"]


@pytest.mark.parametrize("half", HALVES)
def test_a_wrong_password_is_raised_by_wait_and_at_the_end(half):
    async def scenario(server):
        async with block(HALVES[half](server.endpoint, user="root", password="wrong", timeout=60)) as client:
            worker = await enter(work(client, Stuck(), concurrency=2))
            with pytest.raises(AuthFailed):
                await done(worker.wait())
            with pytest.raises(AuthFailed):
                await leave(worker)

    with EtcdServer(root_password="secret") as server:
        asyncio.run(scenario(server))


@in_loop
async def test_it_outlasts_a_close_of_its_client(client, other):
    stuck = Stuck()
    stuck.may_end.set()
    async with block(work(client, stuck, attempts=2)):
        for text in "ab":
            other.queue("q").put(text)
            await until(lambda text=text: other.get(f"done/{text}"))
            await done(client.close())


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@in_loop
async def test_only_wait_handles_signals_and_it_restores_the_handlers(client, number):
    def send_when_handled():
        while signal.getsignal(number) is own:
            time.sleep(0.01)
        signal.raise_signal(number)

    own = signal.getsignal(number)
    async with block(work(client, Stuck())) as worker:
        assert signal.getsignal(number) is own
        threading.Thread(target=send_when_handled, daemon=True).start()
        if isinstance(client, AsyncClient):
            await asyncio.gather(worker.wait(), worker.wait())
        else:
            worker.wait()
        assert signal.getsignal(number) is own


@in_loop
async def test_a_signal_begins_the_graces_of_all_workers(client, other, monkeypatch):
    def send_when_handled():
        wait_until(lambda: signal.getsignal(signal.SIGTERM) is not own)
        signal.raise_signal(signal.SIGTERM)

    own, stuck, queue = signal.getsignal(signal.SIGTERM), Stuck(), other.queue("q")
    queue.put("a")
    async with block(work(client, stuck, grace=10 * PATIENCE_SECONDS)):
        await until(lambda: stuck.jobs)
        with other.queue("second").work(print) as inner:
            threading.Thread(target=send_when_handled, daemon=True).start()
            inner.wait()
        for half in ("aio", "sync"):  # as if the end of the inner block had taken that long
            later = f"etcdkit.client.{half}.job_worker.monotonic"
            monkeypatch.setattr(later, lambda: time.monotonic() + 10 * PATIENCE_SECONDS)
    await stuck.until_refused(client)
    await until(lambda: [job.attempts for job in queue.jobs("waiting")] == [0])


def test_a_job_that_blocks_the_event_loop_is_named_and_runs_out_of_attempts(server, other, caplog):
    async def handle(job):
        time.sleep(job.lost.expires_at - time.monotonic())

    async def scenario():
        client = AsyncClient(server.endpoint, namespace=other.space.namespace, timeout=PATIENCE_SECONDS)
        async with client, work(client, handle, ttl=2):
            await until(lambda: other.queue("q").stats().failed, pause_seconds=0.1)

    other.queue("q").put("a")
    asyncio.run(scenario())
    assert "costs an attempt: the event loop was blocked" in caplog.text


async def coroutine_function(*arguments):
    pass


@pytest.mark.parametrize(
    ("half", "handler", "options", "error", "text"),
    [
        (AsyncClient, print, {}, TypeError, "async def"),
        (Client, functools.partial(coroutine_function, 1), {}, TypeError, "cannot run a coroutine function"),
        (Client, lambda job: (yield), {}, TypeError, "generator"),
        (Client, "resize", {}, TypeError, "must be a function"),
        (Client, print, {"concurrency": 0}, ValueError, "concurrency must be 1 or more"),
        (Client, print, {"time_limit": 0}, ValueError, "time_limit must be more than zero"),
        (Client, print, {"grace": None}, TypeError, "grace must be a number"),
    ],
)
def test_bad_arguments_raise_at_the_call(half, handler, options, error, text):
    with pytest.raises(error, match=text):
        half("127.0.0.1:1").queue("q").work(handler, **options)
