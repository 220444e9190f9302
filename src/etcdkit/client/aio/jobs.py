"""A queue of jobs: each is taken by one worker at a time, in the order of arrival, and at least once.

    name/jobs/<revision>-<random>     a job, until it is finished; it has no lease
    name/taken/<revision>-<random>    the claim of its taker, with the taker's lease

The revision is one that was read before the job was written. So a job sorts after all that were put before it began,
writers do not contend for a counter, and takers read only the first keys, however long the queue is.
"""

from __future__ import annotations

import os
import threading
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.hold import AsyncHold
from etcdkit.client.aio.waiting import AsyncWaitingCalls
from etcdkit.client.errors import LeaseLost, explain
from etcdkit.client.operations import Operation, TxnResult, delete, exists, get, missing, put
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import USE_DEFAULT
from etcdkit.client.rpc.request import range_request, txn_request, watch_request
from etcdkit.client.space import Text, to_bytes

if TYPE_CHECKING:
    from etcdkit.client.aio.client import AsyncClient

JOBS: Final = b"jobs/"
TAKEN: Final = b"taken/"
# A taker tries so many free jobs before it reads the queue again: others try the same ones.
CANDIDATES: Final = 16
GIVEN_BACK_TEXT: Final = "the job was given back before it was finished: another worker may do it, too"
DOUBT_TEXT: Final = "the job is not held any more: the finish() that failed was carried out, or the job was given back"


class AsyncJob(AsyncHold):
    """A job for the time of a block. It is finished if the block ends well, and given back if the block raises.

    ```python
    await client.queue("jobs").put("resize cat.png")
    async with client.queue("jobs").take() as job:
        print(job.text)
    ```

    `lost` is set when it may have been given back, because its taker was cut off. Then the end of the block raises
    LeaseLost.
    """

    def __init__(self, client: AsyncClient, prefix: bytes, ttl: int, timeout: float | None) -> None:
        super().__init__(client, ttl)
        self._prefix = prefix
        self._timeout = timeout
        self._in_use = threading.Lock()  # never waited for
        self._pid = 0  # of the process whose block it is
        self._free: list[bytes] = []
        self._id = b""
        self._value = b""
        self._is_finished = False
        self._has_failed = False  # a call of `finish` has raised before it knew whether the job is held

    @property
    def value(self) -> bytes:
        """What was put into the queue."""
        if not self._id:
            raise RuntimeError("no job is taken yet: use it in the block of queue.take()")
        return self._value

    @property
    def text(self) -> str:
        """The value as text. Raise UnicodeDecodeError if it is none."""
        return self.value.decode()

    async def __aenter__(self) -> AsyncJob:
        if not self._in_use.acquire(blocking=False):
            raise RuntimeError("a job has one block: call queue.take() for each job")
        self._pid = os.getpid()
        calls = AsyncWaitingCalls(self._client, None, self._timeout)
        while True:
            # A worker waits without a lease, so that an idle one costs no renewals and outlasts any outage.
            try:
                await self._wait_free(calls)
            except EtcdError as error:
                raise explain(error) from None
            try:
                await self._begin()
            except LeaseLost:
                self._id = b""
            else:
                return self

    async def __aexit__(self, kind: type[BaseException] | None = None, *details: object) -> None:
        try:
            # After a failed `finish` the job must not leave the queue without the writes that belong to it.
            if kind is None and not (self._is_finished or self._has_failed) and self._pid == os.getpid():
                await self.finish()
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
        removal = delete(self._prefix + JOBS + self._id), delete(self._prefix + TAKEN + self._id)
        self._deletes_key = True
        try:
            result = await self._client.txn().when(is_held).then(*operations, *removal).commit()
        except BaseException:
            self._has_failed = True
            raise
        if not result:
            raise LeaseLost(DOUBT_TEXT if self._has_failed else GIVEN_BACK_TEXT)
        self._is_finished = True
        self.lost.set()
        del result.results[len(operations) :]
        return result

    async def _wait_free(self, calls: AsyncWaitingCalls) -> None:
        """Wait until there are jobs that nobody has taken, and note the first ones."""
        prefix = self._client.space.key(self._prefix)
        claims = range_request(prefix + TAKEN, prefix=True, keys_only=True)
        jobs = range_request(prefix + JOBS, prefix=True, keys_only=True, limit=CANDIDATES)
        while True:
            answer = await calls.call(method.KV_TXN_READ, txn_request([], [claims, jobs]))
            claimed, first = (response.response_range for response in answer.responses)
            taken = {kv.key.removeprefix(claims.key) for kv in claimed.kvs}
            self._free = [job for kv in first.kvs if (job := kv.key.removeprefix(jobs.key)) not in taken]
            if self._free:
                return
            if first.more:
                jobs.limit = len(taken) + CANDIDATES
                continue
            try:
                await calls.wait_change(watch_request(prefix, prefix=True, start_revision=answer.header.revision + 1))
            except TimeoutError:
                raise TimeoutError("the queue had no free job all the time") from None

    async def _take(self) -> tuple[bytes, int]:
        for free in self._free:
            job, claim = self._prefix + JOBS + free, self._prefix + TAKEN + free
            txn = self._client.txn().when(exists(job), missing(claim))
            if result := await txn.then(get(job), put(claim, b"", lease=self._lease)).commit():
                self._id, self._value = free, result.results[0].value
                return self._client.space.key(claim), result.revision
        raise LeaseLost  # others were faster: as if the claim were lost at once


class AsyncJobQueue:
    """A queue with any number of writers and takers. It has no state of its own, so that all can share the object."""

    def __init__(self, client: AsyncClient, name: Text, ttl: int) -> None:
        self._client = client
        self._prefix = to_bytes(name) + b"/"
        self._ttl = ttl

    async def put(self, value: Text, *, timeout: float | None = USE_DEFAULT) -> None:
        """Add a job at the end.

        ```python
        await client.queue("jobs").put("resize cat.png")
        ```
        """
        request = range_request(self._client.space.key(self._prefix + JOBS), count_only=True)
        revision = (await self._client.call(method.KV_RANGE, request, timeout=timeout)).header.revision
        job = b"%019d-%s" % (revision, os.urandom(12).hex().encode())
        await self._client.put(self._prefix + JOBS + job, value, timeout=timeout)

    def take(self, *, timeout: float | None = None) -> AsyncJob:
        """Return the next job. Its block begins when there is one; after `timeout` seconds TimeoutError is raised.

        ```python
        async with client.queue("jobs").take(timeout=60) as job:
            print(job.text)
        ```
        """
        return AsyncJob(self._client, self._prefix, self._ttl, timeout)

    async def count(self, *, timeout: float | None = USE_DEFAULT) -> int:
        """Return how many jobs are not finished, with those that are taken.

        ```python
        left = await client.queue("jobs").count()
        ```
        """
        return await self._client.count(self._prefix + JOBS, timeout=timeout)
