"""One attempt at a job of a queue, from its claim to its end. `queues/format.py` has the keys.

    the block ends well          the job is removed
    it raises an Exception       the job moves to `delayed/`, or after its last attempt to `failed/`
    `give_back`                  the record of the attempt is deleted, and the lease is revoked
    anything else                the lease is revoked or expires, so the job is free at once; the attempt counts

A take that ends before its block has begun costs no attempt. A worker that claims a job without attempts left moves
it to `failed/`, and takes the next one.
"""

from __future__ import annotations

import os
import threading
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from math import inf
from time import monotonic
from typing import Final

from etcdkit.base.errors import EtcdError, LeaseNotFound, RequestTooLarge, TooManyOps
from etcdkit.client.aio.hold import AsyncHold
from etcdkit.client.aio.job_claims import AsyncWorkerLease, attempt_key, claim_job
from etcdkit.client.aio.job_search import AsyncJobSearch
from etcdkit.client.aio.lifecycle import END_SECONDS
from etcdkit.client.aio.runtime import INTERRUPTS
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.aio.txn import AsyncTxn
from etcdkit.client.aio.waiting import REQUEST_SECONDS_MIN, AsyncWait
from etcdkit.client.deadlines import deadline_after, seconds_until
from etcdkit.client.errors import LeaseLost
from etcdkit.client.log import logger
from etcdkit.client.operations import Built, Operation, TxnResult
from etcdkit.client.queues.backlog import CROWDED_SECONDS, Backlog, get_backlog
from etcdkit.client.queues.format import (
    DELAYED,
    FAILED,
    MICROSECONDS,
    PLAIN,
    TAKEN,
    decode,
    encode,
    id_key,
    name_of,
    now_microseconds,
)
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import Operation as Request
from etcdkit.client.rpc.request import delete_request, put_request, range_request, txn_request
from etcdkit.client.writes import GRANT, IDEMPOTENT_TXN
from etcdkit.pb import rpc_pb2 as rpc

ATTEMPTS_DEFAULT: Final = 10
KEEP_IDS_SECONDS_DEFAULT: Final = 600
# The pause after a failed attempt doubles each time.
RETRY_SECONDS_MIN: Final = 1.0
RETRY_SECONDS_MAX: Final = 600.0
# The ids of the jobs that end within this time share a lease.
ID_LEASE_SECONDS: Final = 5
ERROR_CHARACTERS_MAX: Final = 1_000
NO_JOB_TEXT: Final = "the queue had no free job all the time"
GIVEN_BACK_TEXT: Final = "the job was given back before it was finished: another worker may do it, too"
DOUBT_TEXT: Final = "the job is not held any more: the finish() that failed was carried out, or the job was given back"
DIED_TEXT: Final = "its worker died, was stopped, or lost its lease"


class AsyncJob(AsyncHold):
    """A job for the time of a block. It is finished if the block ends well, and returns after a pause if it raises.

    ```python
    await client.queue("jobs").put("resize cat.png")
    async with client.queue("jobs").take() as job:
        print(job.text, job.attempt)
    ```

    `lost` is set when it may have been given back, because its taker was cut off. Then the end of the block raises
    LeaseLost.
    """

    _lease: AsyncWorkerLease

    def __init__(
        self,
        client: AsyncStore,
        prefix: bytes,
        ttl: int,
        timeout: float | None,
        attempts: int = ATTEMPTS_DEFAULT,
        keep_ids_seconds: int = KEEP_IDS_SECONDS_DEFAULT,
    ) -> None:
        super().__init__(client, ttl)
        self._prefix = client.space.key(prefix)
        self._timeout = timeout
        self._attempts_max = attempts
        self._keep_ids_seconds = keep_ids_seconds
        self._in_use = threading.Lock()  # never waited for
        self._claims_until = inf  # later, a claim that fails is not followed by another one
        self._pid = 0  # of the process whose block it is
        self._job = b""  # its key
        self._header = PLAIN
        self._attempt = 0
        self._is_finished = False
        self._is_given_back = False
        self._has_failed = False  # a call of `finish` has raised before it knew whether the job is held
        self._has_left = False  # its key is known to be gone, so its lease may serve the next job

    @property
    def value(self) -> bytes:
        """What was put into the queue."""
        self._check_taken()
        return self._value

    @property
    def text(self) -> str:
        """The value as text. Raise UnicodeDecodeError if it is none."""
        return self.value.decode()

    @property
    def attempt(self) -> int:
        """The number of this attempt, from 1."""
        self._check_taken()
        return self._attempt

    @property
    def id(self) -> str | None:
        """The `id` of its put."""
        self._check_taken()
        return self._header.id

    @property
    def due(self) -> datetime | None:
        """The time for which a schedule has made it, in UTC."""
        self._check_taken()
        return to_datetime(self._header.due)

    def _check_taken(self) -> None:
        if not self._job:
            raise RuntimeError("no job is taken yet: use it in the block of queue.take()")

    async def __aenter__(self) -> AsyncJob:
        if not self._in_use.acquire(blocking=False):
            raise RuntimeError("a job has one block: call queue.take() for each job")
        self._pid = os.getpid()
        self._backlog = get_backlog(self._client._backlogs, self._prefix, self._lease.ttl)
        self._search = AsyncJobSearch(self._prefix, self._backlog)
        lost, self._lease = self.lost, AsyncWorkerLease(self._client, self._lease.ttl, self._prefix, self._backlog)
        self._lease.lost = lost
        try:
            await self._claim_next()
            self._lease.unbegun = []
        except INTERRUPTS:
            await self._give_up()
            raise
        return self

    async def _claim_next(self) -> None:
        """Wait until it holds a job that has an attempt left."""
        deadline = deadline_after(self._timeout)
        if deadline is not None:  # however short the timeout is, one lost race must not hide the other free jobs
            self._claims_until = max(deadline, monotonic() + REQUEST_SECONDS_MIN)
        wait = AsyncWait(self._client, self._timeout, text=NO_JOB_TEXT)
        while True:
            try:
                with closing(wait):
                    await self._search.wait_free(wait)
                await self._begin(seconds_until(deadline), wait.scope)
                self._backlog.took_last = True
                if self._attempt <= self._attempts_max:
                    return
                await self._set_aside_exhausted()
            except LeaseLost:
                self._backlog.page_until = 0.0
            finally:
                self._search.release()
            self._job, self._has_left, self._deletes_key = b"", False, False
            if monotonic() >= self._claims_until:
                raise TimeoutError(NO_JOB_TEXT)

    async def __aexit__(
        self, kind: type[BaseException] | None = None, error: BaseException | None = None, *details: object
    ) -> None:
        is_open = self._job and self._pid == os.getpid() and not (self._is_finished or self._is_given_back)
        try:
            # After a failed `finish` the job must not leave the queue without the writes that belong to it.
            if is_open and kind is None and not self._has_failed:
                await self._remove()
            elif is_open and isinstance(error, Exception) and not self.lost.is_set():
                with suppress(EtcdError):  # then the end of the lease frees it
                    await self._set_aside(self._attempt, _describe_error(error))
            await self._end()
        except BaseException:
            await self._end()
            raise

    async def give_back(self) -> None:
        """Make the job the first of the queue again, now, without the cost of an attempt.

        ```python
        await client.queue("jobs").put("resize cat.png")
        async with client.queue("jobs").take() as job:
            await job.give_back()
        ```

        The end of the block then does nothing.
        """
        if self._is_finished or not self._job:
            raise RuntimeError("only a job that is taken and not finished can be given back")
        was_given_back, self._is_given_back = self._is_given_back, True
        try:
            if not (was_given_back or self.lost.is_set()) and self._pid == os.getpid():
                with suppress(EtcdError):
                    await self._release(delete_request(attempt_key(self._job, self._lease.id)))
        finally:
            await self._end()

    async def finish(self, *operations: Operation) -> TxnResult:
        """Remove the job and carry out the operations, in one transaction. Raise LeaseLost if it was given back.

        ```python
        await client.queue("jobs").put("resize cat.png")
        async with client.queue("jobs").take() as job:
            await job.finish(put("results/cat.png", "resized"))
        ```

        What is written in this way is written once for each job, however often the job was taken. After another
        error it may be called again; otherwise the end of the block gives the job back.
        """
        is_held = self.is_held
        if self._is_finished:
            raise RuntimeError("the job is finished already: give all operations to one call of finish()")
        if self._is_given_back:  # its claim may exist for a moment longer
            raise LeaseLost(GIVEN_BACK_TEXT)
        self._deletes_key = True
        try:
            removal = map(Built, await self._removal())
            result = await AsyncTxn(self._client).when(is_held).then(*operations, *removal).commit()
        except BaseException:
            self._has_failed = True
            raise
        if not result:
            raise LeaseLost(DOUBT_TEXT if self._has_failed else GIVEN_BACK_TEXT)
        self._is_finished = self._has_left = True
        self.lost.set()
        del result.results[len(operations) :]
        return result

    async def _removal(self) -> list[Request]:
        removal: list[Request] = [delete_request(self._job, prefix=True), delete_request(self._key)]
        if self._header.id is not None:
            removal.append(
                await expire_id(self._client, self._backlog, self._prefix, self._header.id, self._keep_ids_seconds)
            )
        return removal

    async def _remove(self) -> None:
        """Finish it without operations. That may be repeated, so a member that hangs does not make it fail."""
        removal, job = await self._removal(), range_request(self._job, count_only=True)
        was_lost, self._deletes_key = self.lost.is_set(), True
        request = txn_request([self.is_held.build(self._client.space)], removal, [job])
        answer = await self._client.call(IDEMPOTENT_TXN, request)
        # If the job is gone while the lease lives, an earlier attempt of this call has removed it.
        if not answer.succeeded and (
            was_lost
            or answer.responses[0].response_range.count
            or (await self._client.call(method.LEASE_TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=self._lease.id))).TTL
            < 0
        ):
            raise LeaseLost(GIVEN_BACK_TEXT)
        self._is_finished = self._has_left = True

    async def _set_aside_exhausted(self) -> None:
        has_died = self._attempt - 1 > self._header.attempts  # otherwise its last worker allowed more attempts
        try:
            await self._set_aside(self._attempt - 1, DIED_TEXT if has_died else self._header.error)
        finally:
            await self._end()

    async def _set_aside(self, attempts: int, error: str) -> None:
        """Move the job to the delayed jobs, or to the failed ones."""
        header, now = self._header._replace(attempts=attempts, error=error), now_microseconds()
        has_failed = attempts >= self._attempts_max
        pause = 0.0 if has_failed else min(RETRY_SECONDS_MIN * 2 ** min(attempts - 1, 32), RETRY_SECONDS_MAX)
        folder = self._prefix + (FAILED if has_failed else DELAYED)
        moved = encode(folder, now + round(pause * MICROSECONDS), header, self._value)
        try:
            self._has_left = await self._release(
                delete_request(self._job, prefix=True), delete_request(self._key), moved
            )
        except RequestTooLarge:
            if not has_failed:
                raise
            # The job stays where it is, under a claim that never ends.
            header = header._replace(kept_in=self._job.removeprefix(self._prefix).decode())
            await self._release(put_request(self._key), encode(folder, now, header, b""))
        if has_failed:
            logger().warning("a job of %r has failed %d times: see queue.failed()", self._prefix[:-1], attempts)

    async def _release(self, *operations: Request) -> bool:
        """Write if the job is still held. It is clean-up, so it also works after the client was closed."""
        self._deletes_key = True
        request = txn_request([self.is_held.build(self._client.space)], operations)
        seconds = min(END_SECONDS, max(self.lost.expires_at - monotonic(), 0.0))
        async with self._keeper.block:
            return (await self._keeper.client.call(IDEMPOTENT_TXN, request, timeout=seconds)).succeeded

    async def _end_lease(self) -> None:
        if self._has_left:
            await self._lease.pass_on()
        else:
            if self._pid:
                self._backlog.page_until = 0.0  # the job may be the first one again
                self._backlog.id_lease = 0, 0, 0.0  # its loss may be why the job was not finished
            await self._lease.__aexit__()

    async def _take(self, wait: AsyncWait) -> tuple[bytes, int]:
        search, backlog = self._search, self._backlog
        while search.free:
            try:
                claim = await claim_job(wait, self._prefix, search.free, self._lease)
            except TooManyOps:
                if len(search.free) == 1:
                    raise
                del search.free[len(search.free) // 2 :]
                continue
            except LeaseNotFound:  # a spare lease was revoked, or the cluster was restored
                break
            if claim is not None:
                job = claim.job.kvs[0]
                self._job, (self._header, self._value) = job.key, decode(job.key, job.value)
                self._attempt = self._header.attempts + claim.job.count - 1
                backlog.claimed.append((name_of(job.key), claim.revision, monotonic()))
                return self._prefix + TAKEN + name_of(job.key), claim.revision
            backlog.crowded_until = monotonic() + CROWDED_SECONDS
            if len(search.free) == 1:
                break  # a late copy of this claim could succeed
            if monotonic() >= self._claims_until:
                break
            await search.read_free(wait)
        raise LeaseLost  # others were faster: as if the claim were lost at once


async def expire_id(client: AsyncStore, backlog: Backlog, prefix: bytes, job_id: str, seconds: int) -> rpc.PutRequest:
    """Return the write that lets the id of a job expire after so many seconds, or a few more."""
    lease, kept_seconds, until = backlog.id_lease
    if kept_seconds != seconds or monotonic() >= until:
        shared_seconds = min(ID_LEASE_SECONDS, seconds)
        until = monotonic() + shared_seconds
        lease = (await client.call(GRANT, rpc.LeaseGrantRequest(TTL=seconds + shared_seconds))).ID
        backlog.id_lease = lease, seconds, until
    return put_request(id_key(prefix, job_id), lease=lease)


def to_datetime(microseconds: int | None) -> datetime | None:
    return None if microseconds is None else datetime.fromtimestamp(0, UTC) + timedelta(microseconds=microseconds)


def _describe_error(error: Exception) -> str:
    from traceback import format_exception_only  # late: it is slow to import

    return "".join(format_exception_only(error)).strip()[:ERROR_CHARACTERS_MAX]
