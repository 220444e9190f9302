"""A queue of jobs: each is taken by one worker at a time, in the order of arrival, and at least once.

A job costs three log entries: its put, its claim and its removal. A client that only puts jobs without an id or a delay
needs permission only for `NAME/jobs/`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from datetime import tzinfo
from math import ceil
from time import monotonic
from typing import Final

from etcdkit.base.display.reprs import describe
from etcdkit.client.aio.jobs import ATTEMPTS_DEFAULT, KEEP_IDS_SECONDS_DEFAULT, AsyncJob, expire_id, to_datetime
from etcdkit.client.aio.pages import PAGE_KEYS, read_pages
from etcdkit.client.aio.schedule import AsyncSchedule
from etcdkit.client.aio.scope import AsyncScope
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.aio.txn import read_revision
from etcdkit.client.durations import Duration, Ttl, to_seconds, to_timeout, to_ttl
from etcdkit.client.errors import Conflict, LeaseLost
from etcdkit.client.operations import Condition, IsHeld, Operation
from etcdkit.client.queues.backlog import CROWDED_SECONDS, PAGE_SECONDS, Backlog, get_backlog
from etcdkit.client.queues.format import (
    DELAYED,
    FAILED,
    JOB_NAME,
    JOBS,
    NUMBERS_END,
    TAKEN,
    Header,
    JobPut,
    decode,
    encode,
    name_of,
)
from etcdkit.client.queues.timetable import make_timetable
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.request import Operation as Request
from etcdkit.client.rpc.request import compare, delete_request, range_request, txn_request
from etcdkit.client.space import Text, to_bytes, to_number
from etcdkit.pb import rpc_pb2 as rpc

# For `delay` and `keep_ids`: a hundred years, which a key and a lease can still express.
DURATION_SECONDS_MAX: Final = 100 * 365 * 86_400
# Each may have a value of a megabyte.
FAILED_PAGE_JOBS: Final = 32


class AsyncJobQueue:
    """A queue with any number of writers and takers. All threads and tasks can share the object."""

    def __init__(
        self,
        client: AsyncStore,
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
        self._keep_ids_seconds = max(ceil(_to_bounded_seconds(keep_ids, "keep_ids")), 1)
        if attempts < 1:
            raise ValueError(f"attempts must be 1 or more, not {attempts}")

    def __repr__(self) -> str:
        return describe(self, name=self._name, ttl=self._ttl, attempts=self._attempts)

    @property
    def _backlog(self) -> Backlog:
        return get_backlog(self._client._backlogs, self._prefix, self._ttl)

    async def put(
        self,
        value: Text,
        *,
        id: str | None = None,
        delay: Duration = 0,
        when: Condition | None = None,
        timeout: Duration | None = USE_DEFAULT,
    ) -> bool:
        """Add a job at the end; return False, and add nothing, if its `id` is in use.

        ```python
        is_new = await client.queue("jobs").put("send invoice 7", id="invoice-7", delay=60)
        ```

        An id is in use while its job exists, and for `keep_ids` afterwards. So a put with an id may be repeated.
        `delay`: no worker takes it for so long. `when` is as in `client.update`.
        """
        job, scope = self._job_put(value, id, delay), AsyncScope(self._client)
        if not (when is None or isinstance(when, Condition)):
            raise TypeError(f"when takes a condition such as lock.is_held, not {type(when).__name__}")
        answer = None if when is not None or job.delay_seconds else await self._put_after_last(scope, job, timeout)
        if answer is None:
            revision = await read_revision(scope, [job], timeout)
            request = txn_request([] if when is None else [when.build(scope.space)], [job.build_at(revision)])
            answer = await scope.call(method.KV_TXN, request, timeout=timeout)
        if not answer.succeeded:
            if isinstance(when, IsHeld):
                raise LeaseLost("it is not held any more: nothing was written")
            raise Conflict("the condition does not hold: nothing was written")
        self._backlog.last_put = answer.header.revision, monotonic() + PAGE_SECONDS
        return job.read(answer.responses[0], scope.space)

    async def _put_after_last(self, scope: AsyncScope, job: JobPut, timeout: Duration | None) -> rpc.TxnResponse | None:
        """Save a read: the revision of the last put will do, unless another job has that or a later one."""
        backlog = self._backlog
        revision, until = backlog.last_put
        if not backlog.writers_until < monotonic() < until:
            return None
        backlog.last_put = 0, 0.0  # of several puts at a time, only one can succeed
        is_last = compare("version", b"%s%s%019d" % (self._prefix, JOBS, revision), "=", 0)
        is_last.range_end = self._prefix + JOBS + NUMBERS_END
        answer = await scope.call(method.KV_TXN, txn_request([is_last], [job.build_at(revision)]), timeout=timeout)
        if not answer.succeeded:
            backlog.writers_until = monotonic() + CROWDED_SECONDS
        return answer if answer.succeeded else None

    def put_operation(self, value: Text, *, id: str | None = None, delay: Duration = 0) -> Operation:
        """Return `put` as an operation for a transaction or for `job.finish`, with the same result.

        ```python
        await client.txn().then(put("orders/7", "paid"), client.queue("jobs").put_operation("ship 7")).commit()
        ```
        """
        return self._job_put(value, id, delay)

    def _job_put(self, value: Text, job_id: str | None, delay: Duration) -> JobPut:
        if not (job_id is None or isinstance(job_id, str)):
            raise TypeError(f"id must be text, not {type(job_id).__name__}")
        if job_id is not None and not job_id.encode():
            raise ValueError("id must not be empty")
        return JobPut(self._prefix, to_bytes(value), Header(job_id), _to_bounded_seconds(delay, "delay"))

    def take(self, *, timeout: Duration | None = None) -> AsyncJob:
        """Return the next job. Its block begins when there is one; after `timeout` seconds TimeoutError is raised.

        ```python
        async with client.queue("jobs").take(timeout=60) as job:
            print(job.text)
        ```
        """
        seconds = to_timeout(timeout)
        return AsyncJob(self._client, self._name + b"/", self._ttl, seconds, self._attempts, self._keep_ids_seconds)

    def schedule(
        self,
        name: Text,
        value: Text,
        *,
        every: Duration | None = None,
        cron: str | None = None,
        timezone: str | tzinfo | None = None,
    ) -> AsyncSchedule:
        """Return a block that adds one job for each due time, however many processes hold it.

        ```python
        async with client.queue("jobs").schedule("report", "send the report", every=3600):
            print("a job is added at each full hour")
        ```

        `every` counts from the start of 1970. `cron` needs the extra `cron`; its `timezone` is UTC by default.
        """
        timetable = make_timetable(every, cron, timezone)
        return AsyncSchedule(self._client, self._prefix, to_bytes(name), to_bytes(value), timetable)

    async def count(self, *, timeout: Duration | None = USE_DEFAULT) -> int:
        """Return how many jobs wait, are delayed, or are taken.

        ```python
        left = await client.queue("jobs").count()
        ```
        """
        scope, count = AsyncScope(self._client), 0
        claims = await scope.call(method.KV_RANGE, range_request(self._prefix + TAKEN, prefix=True), timeout=timeout)
        # A failed job that was too large to be moved has a claim without a lease.
        failed = {name_of(kv.key) for kv in claims.kvs if not kv.lease}
        for folder in (self._prefix + JOBS, self._prefix + DELAYED):
            request = range_request(folder, prefix=True, keys_only=True, revision=claims.header.revision)
            async for page in read_pages(scope, request, page=10 * PAGE_KEYS, timeout=timeout):
                names = (kv.key[len(folder) :] for kv in page.kvs)
                count += sum(JOB_NAME.fullmatch(name) is not None and name not in failed for name in names)
        return count

    async def failed(self, *, timeout: Duration | None = USE_DEFAULT) -> AsyncIterator[AsyncFailedJob]:
        """Yield the jobs that have no attempts left, in the order of their failures.

        ```python
        async for job in client.queue("jobs").failed():
            print(job.text, job.error)
        ```
        """
        scope, folder = AsyncScope(self._client), self._prefix + FAILED
        async for page in read_pages(scope, range_request(folder, prefix=True), page=FAILED_PAGE_JOBS, timeout=timeout):
            for kv in page.kvs:
                if JOB_NAME.fullmatch(kv.key, len(folder)):
                    header, value = decode(kv.key, kv.value)
                    if header.kept_in:
                        key = self._prefix + header.kept_in.encode()
                        found = await scope.call(method.KV_RANGE, range_request(key), timeout=timeout)
                        value = decode(key, found.kvs[0].value)[1] if found.kvs else b""
                    yield AsyncFailedJob(self, kv.key, header, value)


class AsyncFailedJob:
    """A job without attempts left. It is kept, and its id stays in use, until it is retried or deleted.

    `value`, `text`, `id` and `due` are those of the job. `error` describes the last one of its `attempts`.
    """

    def __init__(self, queue: AsyncJobQueue, key: bytes, header: Header, value: bytes) -> None:
        self._queue = queue
        self._key = key
        self._header = header
        self.value = value
        self.id = header.id
        self.due = to_datetime(header.due)
        self.attempts = header.attempts
        self.error = header.error

    def __repr__(self) -> str:
        return describe(self, key=self._key, id=self.id, attempts=self.attempts)

    @property
    def text(self) -> str:
        """The value as text. Raise UnicodeDecodeError if it is none."""
        return self.value.decode()

    async def retry(self, *, timeout: Duration | None = USE_DEFAULT) -> bool:
        """Add it to the queue again, with all attempts. Return False if it was retried or deleted already.

        ```python
        async for job in client.queue("jobs").failed():
            await job.retry()
        ```
        """
        prefix, header = self._queue._prefix, Header(self.id, self._header.due)
        if self._header.kept_in:
            return await self._remove([], timeout, first_key_suffix=b"/")
        revision = await read_revision(self._queue._client, [JobPut(prefix, b"", header)], timeout)
        return await self._remove([encode(prefix + JOBS, revision, header, self.value)], timeout)

    async def delete(self, *, timeout: Duration | None = USE_DEFAULT) -> bool:
        """Delete it. Return False if it was retried or deleted already.

        ```python
        async for job in client.queue("jobs").failed():
            await job.delete()
        ```
        """
        queue, writes = self._queue, list[Request]()
        if self.id is not None:
            writes += [await expire_id(queue._client, queue._backlog, queue._prefix, self.id, queue._keep_ids_seconds)]
        return await self._remove(writes, timeout)

    async def _remove(self, writes: list[Request], timeout: Duration | None, first_key_suffix: bytes = b"") -> bool:
        """Of a job that was not moved, it deletes the claim and all keys; with the suffix "/", only the attempts."""
        if self._header.kept_in:
            prefix = self._queue._prefix
            job = prefix + self._header.kept_in.encode()
            writes += delete_request(job + first_key_suffix, prefix=True), delete_request(prefix + TAKEN + name_of(job))
        request = txn_request([compare("version", self._key, ">", 0)], [delete_request(self._key), *writes])
        return (await self._queue._client.call(method.KV_TXN, request, timeout=timeout)).succeeded


def _to_bounded_seconds(duration: Duration, what: str) -> float:
    if (seconds := to_seconds(duration, what)) > DURATION_SECONDS_MAX:
        raise ValueError(f"{what} must be less than 100 years, not {seconds} seconds")
    return seconds
