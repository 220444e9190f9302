# Generated from client/aio/job_queue.py by tools/generate_sync_client.py. Do not edit.
"""A queue of jobs: each is taken by one worker at a time, in the order of arrival, and at least once.

A job costs three log entries: its put, its claim and its removal. A client that only puts jobs without an id or a delay
needs permission only for `NAME/jobs/`.
"""

from collections.abc import Iterator
from datetime import tzinfo
from functools import partial
from math import ceil

from etcdkit.base.display.reprs import describe
from etcdkit.client.durations import CallTimeout, Duration, Ttl, to_timeout, to_ttl
from etcdkit.client.errors import Conflict, LeaseLost
from etcdkit.client.operations import Condition, IsHeld, Operation
from etcdkit.client.queues.backlog import Backlog, get_backlog
from etcdkit.client.queues.format import JOBS, NUMBERS_END, Header, JobPut, to_bounded_seconds
from etcdkit.client.queues.records import JobInfo, JobState, QueueStats
from etcdkit.client.queues.timetable import make_timetable
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.request import compare, txn_request
from etcdkit.client.space import Text, to_bytes, to_number
from etcdkit.client.sync.job_admin import KEEP_IDS_SECONDS_DEFAULT, QueueAdmin
from etcdkit.client.sync.job_attempt import Handler
from etcdkit.client.sync.job_worker import Worker
from etcdkit.client.sync.jobs import ATTEMPTS_DEFAULT, Job
from etcdkit.client.sync.schedule import Schedule
from etcdkit.client.sync.scope import Scope
from etcdkit.client.sync.store import Store
from etcdkit.client.sync.txn import read_revision
from etcdkit.pb import rpc_pb2 as rpc


class JobQueue:
    """A queue with any number of writers and takers. All threads and tasks can share the object."""

    def __init__(
        self,
        client: Store,
        name: Text,
        ttl: Ttl,
        attempts: int = ATTEMPTS_DEFAULT,
        keep_ids: Duration = KEEP_IDS_SECONDS_DEFAULT,
    ) -> None:
        self._client = client
        self._name = to_bytes(name)
        self._prefix = client.space.key(self._name + b"/")
        self._ttl = to_ttl(ttl)
        self._attempts = to_number(attempts, "attempts")
        self._keep_ids_seconds = max(ceil(to_bounded_seconds(keep_ids, "keep_ids")), 1)
        if attempts < 1:
            raise ValueError(f"attempts must be 1 or more, not {attempts}")

    def __repr__(self) -> str:
        return describe(self, name=self._name, ttl=self._ttl, attempts=self._attempts)

    @property
    def _backlog(self) -> Backlog:
        return get_backlog(self._client._backlogs, self._prefix, self._ttl)

    def put(
        self,
        value: Text,
        *,
        id: str | None = None,
        delay: Duration = 0,
        when: Condition | None = None,
        timeout: CallTimeout = USE_DEFAULT,
    ) -> bool:
        """Add a job at the end; return False, and add nothing, if its `id` is in use.

        ```python
        is_new = client.queue("jobs").put("send invoice 7", id="invoice-7", delay=60)
        ```

        An id is in use while its job exists, and for `keep_ids` afterwards. So a put with an id may be repeated.
        `delay`: no worker takes it for so long. `when` is as in `client.update`.
        """
        job, scope = self._job_put(value, id, delay), Scope(self._client)
        if not (when is None or isinstance(when, Condition)):
            raise TypeError(f"when takes a condition such as lock.is_held, not {type(when).__name__}")
        response = None if when is not None or job.delay_seconds else self._put_after_last(scope, job, timeout)
        if response is None:
            revision = read_revision(scope, [job], timeout)
            request = txn_request([] if when is None else [when.build(scope.space)], [job.build_at(revision)])
            response = scope.call(method.KV_TXN, request, timeout=timeout)
        if not response.succeeded:
            if isinstance(when, IsHeld):
                raise LeaseLost("it is not held any more: nothing was written")
            raise Conflict("the condition does not hold: nothing was written")
        self._backlog.note_put(response.header.revision)
        return job.read(response.responses[0], scope.space)

    def _put_after_last(self, scope: Scope, job: JobPut, timeout: CallTimeout) -> rpc.TxnResponse | None:
        """Save a read: the revision of the last put will do, unless another job has that or a later one."""
        if (revision := self._backlog.take_last_put()) is None:
            return None
        is_last = compare("version", b"%s%s%019d" % (self._prefix, JOBS, revision), "=", 0)
        is_last.range_end = self._prefix + JOBS + NUMBERS_END
        response = scope.call(method.KV_TXN, txn_request([is_last], [job.build_at(revision)]), timeout=timeout)
        if not response.succeeded:
            self._backlog.note_other_writer()
        return response if response.succeeded else None

    def put_operation(self, value: Text, *, id: str | None = None, delay: Duration = 0) -> Operation:
        """Return `put` as an operation for a transaction or for `job.finish`, with the same result.

        ```python
        client.txn().then(put("orders/7", "paid"), client.queue("jobs").put_operation("ship 7")).commit()
        ```
        """
        return self._job_put(value, id, delay)

    def _job_put(self, value: Text, job_id: str | None, delay: Duration) -> JobPut:
        header = Header(None if job_id is None else _checked_id(job_id))
        return JobPut(self._prefix, to_bytes(value), header, to_bounded_seconds(delay, "delay"))

    def take(self, *, timeout: Duration | None = None) -> Job:
        """Return the next job. Its block begins when there is one; after `timeout` seconds QueueEmpty is raised.

        ```python
        with client.queue("jobs").take(timeout=60) as job:
            print(job.text)
        ```
        """
        return self._make_job(self._client, to_timeout(timeout))

    def _make_job(self, client: Store, seconds: float | None = None) -> Job:
        return Job(client, self._name + b"/", self._ttl, seconds, self._attempts, self._keep_ids_seconds)

    def work(
        self, handler: Handler, *, concurrency: int = 1, time_limit: Duration | None = None, grace: Duration = 25
    ) -> Worker:
        """Return a block that runs `handler(job)` for each job in the background, for `concurrency` jobs at a time.

        ```python
        def resize(job):
            print(job.text)


        with client.queue("pictures").work(resize, concurrency=4, time_limit=60):
            print("your service runs here, or calls the worker's wait()")
        ```

        A job is finished if its handler returns. If it raises, or runs for longer than `time_limit`, the attempt has
        failed. An outage or a full store costs no attempt. A permanent error of the worker's own requests, such as a
        wrong password, stops it, and is raised by `wait` and at the end of the block.

        The end of the block waits up to `grace` for running jobs, and gives the others back, which costs no attempt.
        If a job is taken from its handler, the job's `lost` is set, and its `finish` is refused. A task is also
        cancelled. A thread cannot be, and keeps its slot until it returns.
        """
        return Worker(self._client, self._make_job, self._name, handler, concurrency, time_limit, grace)

    def schedule(
        self,
        name: Text,
        value: Text,
        *,
        every: Duration | None = None,
        cron: str | None = None,
        timezone: str | tzinfo | None = None,
        overlap: bool = True,
    ) -> Schedule:
        """Return a block that adds one job for each due time, however many processes hold it.

        ```python
        with client.queue("jobs").schedule("report", "send the report", every=3600):
            print("a job is added at each full hour")
        ```

        `every` counts from the start of 1970. `cron` needs the extra `cron`; its `timezone` is UTC by default.
        With `overlap=False`, a due time is skipped while the schedule's last job waits or runs.
        """
        timetable = make_timetable(every, cron, timezone)
        return Schedule(self._client, self._prefix, to_bytes(name), to_bytes(value), timetable, overlap)

    def _admin(self, timeout: CallTimeout) -> QueueAdmin:
        send = partial(Scope(self._client).call, timeout=timeout)
        return QueueAdmin(send, self._prefix, self._keep_ids_seconds)

    def stats(self, *, timeout: CallTimeout = USE_DEFAULT) -> QueueStats:
        """Return the number of jobs in each state, and the age of the oldest waiting one. It reads no job's value.

        ```python
        stats = client.queue("jobs").stats()
        print(stats.waiting, stats.failed, stats.oldest_age)
        ```
        """
        return self._admin(timeout).stats()

    def count(self, *, timeout: CallTimeout = USE_DEFAULT) -> int:
        """Return how many jobs wait, are delayed, or are taken.

        ```python
        left = client.queue("jobs").count()
        ```
        """
        stats = self.stats(timeout=timeout)
        return stats.waiting + stats.delayed + stats.running

    def jobs(self, state: JobState, *, timeout: CallTimeout = USE_DEFAULT) -> Iterator[JobInfo]:
        """Yield the jobs that are "waiting", "delayed", "running" or "failed". It takes none of them.

        ```python
        for job in client.queue("jobs").jobs("running"):
            print(job.text, job.worker)
        ```

        The jobs are read in pages during the loop. So a job that changes its state meanwhile may be left out.
        """
        return self._admin(timeout).jobs(state)

    def failed(self, *, timeout: CallTimeout = USE_DEFAULT) -> Iterator[FailedJob]:
        """Yield the jobs that had no attempts left when the loop began, in the order of their failures.

        ```python
        for job in client.queue("jobs").failed():
            print(job.text, job.error)
        ```
        """
        for job in self.jobs("failed", timeout=timeout):
            yield FailedJob(self, job._key, job._header, job.value)

    def get(self, id: str, *, timeout: CallTimeout = USE_DEFAULT) -> JobInfo | None:
        """Return the job that was put with this id; None if there is none, or if it is finished.

        ```python
        job = client.queue("jobs").get("invoice-7")
        print("gone" if job is None else job.state)
        ```
        """
        return self._admin(timeout).get(_checked_id(id))

    def cancel(self, id: str, *, timeout: CallTimeout = USE_DEFAULT) -> bool:
        """Remove the job with this id. Return False if there is none. Raise JobRunning if a worker has it.

        ```python
        was_there = client.queue("jobs").cancel("invoice-7")
        ```

        The id stays in use for `keep_ids`, so that a repeated put does not bring the job back.
        """
        return self._admin(timeout).cancel(_checked_id(id))

    def pause(self, *, timeout: CallTimeout = USE_DEFAULT) -> None:
        """Let no worker take a job until `resume`. Running jobs go on, and the queue still accepts new ones.

        ```python
        client.queue("jobs").pause()
        ```
        """
        self._admin(timeout).pause()

    def resume(self, *, timeout: CallTimeout = USE_DEFAULT) -> None:
        """End a pause.

        ```python
        client.queue("jobs").resume()
        ```
        """
        self._admin(timeout).resume()


class FailedJob(JobInfo):
    """A `JobInfo` without attempts left. It is kept, and its id stays in use, until it is retried or deleted."""

    def __init__(self, queue: JobQueue, key: bytes, header: Header, value: bytes) -> None:
        super().__init__("failed", key, header, value)
        self._queue = queue

    def retry(self, *, timeout: CallTimeout = USE_DEFAULT) -> bool:
        """Add it to the queue again, with all attempts. Return False if it was retried or deleted already.

        ```python
        for job in client.queue("jobs").failed():
            job.retry()
        ```
        """
        return self._queue._admin(timeout).retry(self)

    def delete(self, *, timeout: CallTimeout = USE_DEFAULT) -> bool:
        """Delete it. Return False if it was retried or deleted already.

        ```python
        for job in client.queue("jobs").failed():
            job.delete()
        ```
        """
        return self._queue._admin(timeout).remove(self)


def _checked_id(job_id: str) -> str:
    if not isinstance(job_id, str):
        raise TypeError(f"id must be text, not {type(job_id).__name__}")
    if not job_id.encode():
        raise ValueError("id must not be empty")
    return job_id
