"""One attempt at a job of a queue, from its claim to its end. `queues/format.py` has the keys.

    the block ends well          the job is removed
    it raises an Exception       the job moves to `delayed/`, or after its last attempt to `failed/`
    `fail`                       it moves to `failed/`
    `give_back`                  the record of the attempt is deleted, and the lease revoked; or it moves to `delayed/`
    anything else                the lease is revoked or expires, so the job is free at once; the attempt counts

A take that ends before its block has begun costs no attempt. A worker that claims a job without attempts left moves
it to `failed/`, and takes the next one; `queues/quarantine.py` has the exception.
"""

import os
import threading
from contextlib import closing, suppress
from datetime import datetime
from enum import Enum, auto
from math import inf
from time import monotonic
from typing import Final

from etcdkit.base.errors import EtcdError, LeaseNotFound, TooManyOps
from etcdkit.client.aio.hold import AsyncHold
from etcdkit.client.aio.job_admin import KEEP_IDS_SECONDS_DEFAULT
from etcdkit.client.aio.job_claims import AsyncWorkerLease, attempt_key, claim_job
from etcdkit.client.aio.job_search import AsyncJobSearch
from etcdkit.client.aio.lease import STALL_TEXT
from etcdkit.client.aio.lifecycle import END_SECONDS
from etcdkit.client.aio.runtime import INTERRUPTS, current_caller
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.aio.txn import AsyncTxn
from etcdkit.client.aio.waiting import REQUEST_SECONDS_MIN, AsyncWait
from etcdkit.client.deadlines import deadline_after, seconds_until
from etcdkit.client.durations import Duration
from etcdkit.client.errors import LeaseLost, QueueEmpty
from etcdkit.client.keys.reader import is_too_large
from etcdkit.client.log import logger
from etcdkit.client.operations import Built, Operation, TxnResult
from etcdkit.client.queues.backlog import get_backlog
from etcdkit.client.queues.format import (
    DELAYED,
    FAILED,
    HAS_NEIGHBOURS,
    MICROSECONDS,
    PLAIN,
    TAKEN,
    Header,
    decode,
    encode,
    holder_of,
    id_key,
    link_id,
    name_of,
    now_microseconds,
    to_bounded_seconds,
)
from etcdkit.client.queues.quarantine import Quarantine
from etcdkit.client.queues.records import to_datetime
from etcdkit.client.queues.tracebacks import ERROR_CHARACTERS_MAX, describe_error, describe_traceback
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import Operation as Request
from etcdkit.client.rpc.request import delete_request, put_request, range_request, txn_request
from etcdkit.client.writes import GRANT, IDEMPOTENT_TXN
from etcdkit.pb import rpc_pb2 as rpc

ATTEMPTS_DEFAULT: Final = 10
# The pause after a failed attempt doubles each time.
RETRY_SECONDS_MIN: Final = 1.0
RETRY_SECONDS_MAX: Final = 600.0
# The ids of the jobs that end within this time share a lease.
ID_LEASE_SECONDS: Final = 5
NO_JOB_TEXT: Final = "the queue had no free job all the time"
GIVEN_BACK_TEXT: Final = "the job was given back before it was finished: another worker may do it, too"
DOUBT_TEXT: Final = "the job is not held any more: the finish() that failed was carried out, or the job was given back"
DIED_TEXT: Final = "its worker died, was stopped, or lost its lease, for example because its event loop was blocked"


class Stage(Enum):
    SEARCHING = auto()
    HELD = auto()
    FINISHING = auto()  # `finish` is under way, and may be what has deleted the claim
    IN_DOUBT = auto()  # `finish` has raised: the job must not leave the queue without the writes that belong to it
    RELEASED = auto()  # it is not ours to finish; it may still have its key
    MOVED = auto()  # to `delayed/` or `failed/`
    FINISHED = auto()


NEXT_STAGES: Final = frozendict(
    {
        Stage.SEARCHING: (Stage.HELD,),
        Stage.HELD: (Stage.FINISHING, Stage.RELEASED, Stage.FINISHED),
        Stage.FINISHING: (Stage.HELD, Stage.IN_DOUBT, Stage.RELEASED, Stage.FINISHED),
        Stage.IN_DOUBT: (Stage.FINISHING, Stage.RELEASED, Stage.FINISHED),
        Stage.RELEASED: (Stage.MOVED, Stage.FINISHED),  # a `finish` of another thread may have been under way
        Stage.MOVED: (),
        Stage.FINISHED: (),
    }
)
# Its key is known to be gone, so its lease may serve the next job.
HAS_LEFT: Final = (Stage.MOVED, Stage.FINISHED)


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
        self._stage = Stage.SEARCHING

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

    @property
    def schedule(self) -> str | None:
        """The name of the schedule that has made it."""
        self._check_taken()
        return self._header.schedule

    def _check_taken(self) -> None:
        if self._stage is Stage.SEARCHING:
            raise RuntimeError("no job is taken yet: use it in the block of queue.take()")

    def _maybe_become(self, stage: Stage) -> bool:
        """Return False if another end has come first. A forked process leaves the job to its parent."""
        is_legal = stage in NEXT_STAGES[self._stage] and self._pid == os.getpid()
        if is_legal:
            self._stage = stage
        return is_legal

    # -- the begin

    async def __aenter__(self) -> AsyncJob:
        await self._enter(AsyncWait(self._client, self._timeout, text=NO_JOB_TEXT, expiry=QueueEmpty))
        return self

    async def _enter(self, wait: AsyncWait) -> None:
        if not self._in_use.acquire(blocking=False):
            raise RuntimeError("a job has one block: call queue.take() for each job")
        self._pid = os.getpid()
        self._backlog = get_backlog(self._client._backlogs, self._prefix, self._lease.ttl)
        lost, self._lease = self.lost, AsyncWorkerLease(self._client, self._lease.ttl, self._prefix, self._backlog)
        self._lease.lost = lost
        self._quarantine = Quarantine(current_caller(), self._attempts_max, self._lease.has_ended)
        self._search = AsyncJobSearch(self._prefix, self._backlog, self._quarantine)
        try:
            await self._claim_next(wait)
            self._lease.unbegun = []
        except INTERRUPTS:
            await self._give_up()
            raise

    async def _claim_next(self, wait: AsyncWait) -> None:
        """Wait until it holds a job that has an attempt left."""
        deadline = deadline_after(self._timeout)
        if deadline is not None:  # however short the timeout is, one lost race must not hide the other free jobs
            self._claims_until = max(deadline, monotonic() + REQUEST_SECONDS_MIN)
        while True:
            try:
                with closing(wait):
                    await self._search.wait_free(wait)
                await self._begin(seconds_until(deadline), wait.scope)
                self._maybe_become(Stage.HELD)
                if self._attempt >= self._attempts_max:
                    self._quarantine.note_last_attempt()
                if self._attempt <= self._attempts_max or not await self._maybe_set_aside_exhausted():
                    return
            except LeaseLost:
                self._backlog.drop_page()
            finally:
                self._search.release()
            self._stage, self._deletes_key = Stage.SEARCHING, False
            if monotonic() >= self._claims_until:
                raise QueueEmpty(NO_JOB_TEXT)

    async def _take(self, wait: AsyncWait) -> tuple[bytes, int]:
        search = self._search
        while search.free:
            has_neighbours = self._quarantine.begin_claim()
            try:
                claim = await claim_job(wait, self._prefix, search.free, self._lease, has_neighbours=has_neighbours)
            except TooManyOps:
                if len(search.free) == 1:
                    raise
                del search.free[len(search.free) // 2 :]
                continue
            except LeaseNotFound:  # a spare lease was revoked, or the cluster was restored
                break
            except LeaseLost:
                self._backlog.note_rival()
                raise
            if claim is not None:
                job = claim.job.kvs[0]
                self._job, (self._header, self._value) = job.key, decode(job.key, job.value)
                self._attempt = self._header.attempts + claim.job.count - 1
                self._backlog.note_claim(name_of(job.key), claim.revision)
                self._backlog.note_overtaken(search.free.index(job.key))
                return self._prefix + TAKEN + name_of(job.key), claim.revision
            self._backlog.note_rival()
            self._backlog.note_overtaken(2 * len(search.free))  # a guess: at least all of them
            if monotonic() >= self._claims_until:
                break
            await search.read_free(wait)
        raise LeaseLost  # others were faster: as if the claim were lost at once

    async def _maybe_set_aside_exhausted(self) -> bool:
        """Return False if it gets the extra attempt, because a neighbour may have killed its last worker."""
        header = self._header._replace(attempts=self._attempt - 1)
        try:
            if header.attempts > self._header.attempts:  # otherwise its last worker allowed more attempts
                records = await self._client.call(method.KV_RANGE, range_request(self._job + b"/", prefix=True))
                earlier = [kv for kv in records.kvs if kv.create_revision < self._revision]
                last = max(earlier, key=lambda kv: kv.create_revision, default=None)
                record = b"" if last is None else last.value
                if header.attempts == self._attempts_max > 1 and record.endswith(HAS_NEIGHBOURS):
                    return False
                header = header._replace(error=DIED_TEXT, worker=holder_of(record))
            self._maybe_become(Stage.RELEASED)
            await self._move_to_failed(header)
        except BaseException:
            await self._end()
            raise
        await self._end()
        return True

    # -- the ends

    async def __aexit__(
        self, kind: type[BaseException] | None = None, error: BaseException | None = None, *details: object
    ) -> None:
        try:
            if kind is None:
                await self._remove()
            elif isinstance(error, Exception):
                await self._set_aside(error)
            await self._end()
        except BaseException:
            await self._end()
            raise

    async def give_back(self, *, delay: Duration = 0) -> None:
        """Return the job to the queue, without the cost of an attempt: as its first job, or after `delay`.

        ```python
        await client.queue("jobs").put("resize cat.png")
        async with client.queue("jobs").take() as job:
            await job.give_back(delay=0.1)
        ```

        The end of the block then does nothing. If the delay cannot be written, the job returns without it.
        """
        seconds = to_bounded_seconds(delay, "delay")
        if self._stage in (Stage.SEARCHING, Stage.FINISHED):
            raise RuntimeError("only a job that is taken and not finished can be given back")
        try:
            is_held = self._maybe_become(Stage.RELEASED) and not self.lost.is_set()
            if is_held and not (seconds and await self._maybe_delay(seconds)):
                with suppress(EtcdError):
                    await self._delete_attempt()
        finally:
            await self._end()

    async def fail(self, reason: str) -> None:
        """Move the job to `queue.failed()`, without further attempts. Raise LeaseLost if it was given back.

        ```python
        await client.queue("jobs").put("resize cat.png")
        async with client.queue("jobs").take() as job:
            await job.fail("there is no such picture")
        ```

        `reason` becomes its `error`. The end of the block then does nothing.
        """
        if not isinstance(reason, str):
            raise TypeError(f"reason must be text, not {type(reason).__name__}")
        if self._stage in (Stage.SEARCHING, Stage.FINISHED):
            raise RuntimeError("only a job that is taken and not finished can fail")
        loss = self._loss()
        try:
            if self._maybe_become(Stage.RELEASED) and not self.lost.is_set():
                await self._move_to_failed(self._header_after(reason[:ERROR_CHARACTERS_MAX]))
                if self._stage is Stage.MOVED:
                    return
            raise loss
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
        if self._stage is Stage.FINISHED:
            raise RuntimeError("the job is finished already: give all operations to one call of finish()")
        if self._stage in (Stage.RELEASED, Stage.MOVED):  # its claim may exist for a moment longer
            raise self._loss()
        before, self._deletes_key = self._stage, True
        try:
            self._maybe_become(Stage.FINISHING)
            removal = map(Built, await self._removal())
            result = await AsyncTxn(self._client).when(is_held).then(*operations, *removal).commit()
        except BaseException:
            self._maybe_become(Stage.IN_DOUBT)
            raise
        if not result:
            self.lost.set()
            self._maybe_become(before)
            raise self._loss()
        self._stage = Stage.FINISHED  # also in a forked process
        self.lost.set()
        del result.results[len(operations) :]
        return result

    @property
    def _is_taken_away(self) -> bool:
        """Its own end also sets `lost`, and the watch can show that before `finish` has its answer."""
        if not self.lost.is_set():  # read before the stage, which another thread changes first
            return False
        if self._stage is Stage.FINISHING:
            return monotonic() >= self.lost.expires_at
        return self._stage in (Stage.HELD, Stage.IN_DOUBT)

    def _loss(self) -> LeaseLost:
        if self._stage is Stage.IN_DOUBT:
            return LeaseLost(DOUBT_TEXT)
        if self._stage is Stage.HELD and self._lease._has_stalled:
            return LeaseLost(f"{GIVEN_BACK_TEXT}; {STALL_TEXT} for longer than the ttl of {self._lease.ttl} s")
        return LeaseLost(GIVEN_BACK_TEXT)

    async def _removal(self) -> list[Request]:
        removal: list[Request] = [delete_request(self._job, prefix=True), delete_request(self._key)]
        if self._header.id is not None:
            removal.append(put_request(id_key(self._prefix, self._header.id), lease=await self._obtain_id_lease()))
        return removal

    async def _obtain_id_lease(self) -> int:
        """Return a lease that ends after `keep_ids`, or a few seconds later."""
        seconds = self._keep_ids_seconds
        if (lease := self._backlog.find_id_lease(seconds)) is None:
            shared_seconds = min(ID_LEASE_SECONDS, seconds)
            until = monotonic() + shared_seconds
            lease = (await self._client.call(GRANT, rpc.LeaseGrantRequest(TTL=seconds + shared_seconds))).ID
            self._backlog.keep_id_lease(lease, seconds, until)
        return lease

    async def _remove(self) -> None:
        """Finish it, unless it has had another end. That may be repeated, so a member that hangs does not fail it."""
        if self._stage is not Stage.HELD or self._pid != os.getpid():
            return
        removal, job = await self._removal(), range_request(self._job, count_only=True)
        was_lost, self._deletes_key = self.lost.is_set(), True
        request = txn_request([self.is_held.build(self._client.space)], removal, [job])
        response = await self._client.call(IDEMPOTENT_TXN, request)
        # If the job is gone while the lease lives, an earlier attempt of this call has removed it.
        if not response.succeeded and (
            was_lost
            or response.responses[0].response_range.count
            or (await self._client.call(method.LEASE_TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=self._lease.id))).TTL
            < 0
        ):
            self.lost.set()
            raise self._loss()
        self._maybe_become(Stage.FINISHED)

    async def _set_aside(self, error: BaseException) -> None:
        """Move it to the delayed jobs or to the failed ones, unless it has had another end."""
        if not self._maybe_become(Stage.RELEASED) or self.lost.is_set():
            return
        header = self._header_after(describe_error(error))
        with suppress(EtcdError):  # then the end of the lease frees it
            if self._attempt >= self._attempts_max:
                await self._move_to_failed(header._replace(traceback=describe_traceback(error)))
            else:
                pause = min(RETRY_SECONDS_MIN * 2 ** min(self._attempt - 1, 32), RETRY_SECONDS_MAX)
                await self._move(DELAYED, header, pause)

    def _header_after(self, error: str) -> Header:
        return self._header._replace(attempts=self._attempt, error=error, worker=holder_of(self._lease.claim_value))

    async def _maybe_delay(self, seconds: float) -> bool:
        """Move it to the delayed jobs, without this attempt."""
        attempts = min(self._attempt, self._attempts_max) - 1  # an extra attempt must come back, too
        with suppress(EtcdError):
            await self._move(DELAYED, self._header._replace(attempts=attempts), seconds)
        return self._stage is Stage.MOVED

    async def _delete_attempt(self) -> None:
        """Delete the record of this attempt, or of a claim whose outcome is unknown. The job need not be held."""
        jobs = self._lease.unbegun if self._stage is Stage.SEARCHING else [self._job]
        if deletes := [delete_request(attempt_key(job, self._lease.id)) for job in jobs]:
            async with self._keeper.block:
                await self._keeper.client.call(IDEMPOTENT_TXN, txn_request([], deletes), timeout=END_SECONDS)

    async def _move(self, folder: bytes, header: Header, seconds: float = 0.0) -> None:
        moved = encode(self._prefix + folder, now_microseconds() + round(seconds * MICROSECONDS), header, self._value)
        removal = delete_request(self._job, prefix=True), delete_request(self._key)
        if await self._release(*removal, moved, *link_id(self._prefix, header, moved.key)):
            self._maybe_become(Stage.MOVED)

    async def _move_to_failed(self, header: Header) -> None:
        try:
            await self._move(FAILED, header)
        except EtcdError as error:
            if not is_too_large(error):
                raise
            await self._keep_as_failed(header._replace(kept_in=self._job.removeprefix(self._prefix).decode()))
        if self._stage is Stage.MOVED:
            logger().warning("a job of %r has failed %d times: see queue.failed()", self._prefix[:-1], header.attempts)

    async def _keep_as_failed(self, header: Header) -> None:
        """Leave a large job where it is, under a claim that never ends."""
        record = encode(self._prefix + FAILED, now_microseconds(), header, b"")
        try:
            if await self._release(put_request(self._key), record, *link_id(self._prefix, header, record.key)):
                self._maybe_become(Stage.MOVED)
        except EtcdError as error:
            if not (header.traceback and is_too_large(error)):
                raise
            await self._keep_as_failed(header._replace(traceback=""))

    async def _release(self, *operations: Request) -> bool:
        """Write if the job is still held. It is clean-up, so it also works after the client was closed."""
        self._deletes_key = True
        request = txn_request([self.is_held.build(self._client.space)], operations)
        seconds = min(END_SECONDS, max(self.lost.expires_at - monotonic(), 0.0))
        async with self._keeper.block:
            return (await self._keeper.client.call(IDEMPOTENT_TXN, request, timeout=seconds)).succeeded

    async def _end_lease(self) -> None:
        if not self._pid:  # its block has never begun
            return
        try:
            if self._stage in HAS_LEFT:
                await self._lease.pass_on()
            else:
                self._backlog.drop_page()  # the job may be the first one again
                self._backlog.drop_id_lease()  # its loss may be why the job was not finished
                await self._lease.__aexit__()
        finally:
            self._quarantine.leave()
