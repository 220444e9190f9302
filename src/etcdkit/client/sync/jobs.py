# Generated from client/aio/jobs.py by tools/generate_sync_client.py. Do not edit.
"""A queue of jobs: each is taken by one worker at a time, in the order of arrival, and at least once.

    name/jobs/<revision>-<random>     a job, until it is finished; it has no lease
    name/taken/<revision>-<random>    the claim of its taker, with the taker's lease

The revision is one that was read before the job was written. So a job sorts after all that were put before it began,
writers do not contend for a counter, and takers read only the first keys, however long the queue is. Keys of any other
form are left alone.

A job costs the same few log entries with any number of workers:
  * A worker waits without a lease, so that an idle one costs no renewals and outlasts any outage.
  * All idle workers see a new job. The one that took the last job claims it at once. The others wait for a random time,
    and do nothing if they see a claim meanwhile. Few of them draw a short time, so few claims collide.
  * One transaction claims the first of several jobs that is still free.
"""

from __future__ import annotations

import os
import re
import threading
from contextlib import closing, suppress
from math import inf, log1p
from random import SystemRandom
from time import monotonic
from typing import Final

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import TooManyOps
from etcdkit.client.deadlines import deadline_after, seconds_until
from etcdkit.client.errors import LeaseLost
from etcdkit.client.operations import Operation, TxnResult, delete
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.request import compare, put_request, range_request, txn_request, watch_request
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.sync.hold import Hold
from etcdkit.client.sync.pages import PAGE_KEYS, read_pages
from etcdkit.client.sync.runtime import INTERRUPTS
from etcdkit.client.sync.scope import Scope
from etcdkit.client.sync.store import Store
from etcdkit.client.sync.txn import Txn
from etcdkit.client.sync.waiting import Wait
from etcdkit.client.writes import IDEMPOTENT_TXN
from etcdkit.pb import rpc_pb2 as rpc

JOBS: Final = b"jobs/"
TAKEN: Final = b"taken/"
JOB_ID: Final = re.compile(rb"[0-9]{19}-[0-9a-f]{24}")
# A claim tries so many free jobs: others try the same ones. Each counts as two operations for --max-txn-ops.
CANDIDATES: Final = 16
# The random pause is below STEP * ln(CROWD), 0.46 s. Its density grows by the factor e with each step, so the number of
# workers whose pauses end while the first claim is under way hardly depends on how many there are, up to CROWD.
PAUSE_STEP_SECONDS: Final = 0.1
PAUSE_CROWD: Final = 100
# A client remembers for so many queues that it took their last job.
LED_QUEUES_MAX: Final = 256
NO_JOB_TEXT: Final = "the queue had no free job all the time"
GIVEN_BACK_TEXT: Final = "the job was given back before it was finished: another worker may do it, too"
DOUBT_TEXT: Final = "the job is not held any more: the finish() that failed was carried out, or the job was given back"


class Job(Hold):
    """A job for the time of a block. It is finished if the block ends well, and given back if the block raises.

    ```python
    client.queue("jobs").put("resize cat.png")
    with client.queue("jobs").take() as job:
        print(job.text)
    ```

    `lost` is set when it may have been given back, because its taker was cut off. Then the end of the block raises
    LeaseLost.
    """

    def __init__(self, client: Store, prefix: bytes, ttl: int, timeout: float | None) -> None:
        super().__init__(client, ttl)
        self._prefix = prefix
        self._jobs, self._claims = client.space.key(prefix + JOBS), client.space.key(prefix + TAKEN)
        self._timeout = timeout
        self._in_use = threading.Lock()  # never waited for
        self._pid = 0  # of the process whose block it is
        self._free: list[bytes] = []
        self._id = b""
        self._is_finished = False
        self._is_given_back = False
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

    def __enter__(self) -> Job:
        if not self._in_use.acquire(blocking=False):
            raise RuntimeError("a job has one block: call queue.take() for each job")
        self._pid = os.getpid()
        deadline = deadline_after(self._timeout)
        wait = Wait(self._client, self._timeout, text=NO_JOB_TEXT)
        while True:
            with closing(wait):
                self._wait_free(wait)
            try:
                self._begin(seconds_until(deadline), wait.scope)
                self._note_lead()
                return self
            except LeaseLost:
                self._id = b""
            except INTERRUPTS:
                self._give_up()
                raise

    def __exit__(self, kind: type[BaseException] | None = None, *details: object) -> None:
        # After a failed `finish` the job must not leave the queue without the writes that belong to it.
        is_settled = self._is_finished or self._is_given_back or self._has_failed
        try:
            if kind is None and not is_settled and self._pid == os.getpid():
                self._remove()
            self._end()
        except BaseException:
            self._end()
            raise

    def give_back(self) -> None:
        """Make the job the first of the queue again, now. The end of the block then does nothing.

        ```python
        client.queue("jobs").put("resize cat.png")
        with client.queue("jobs").take() as job:
            job.give_back()
        ```
        """
        if self._is_finished or not self._id:
            raise RuntimeError("only a job that is taken and not finished can be given back")
        self._is_given_back = True
        self._end()

    def finish(self, *operations: Operation) -> TxnResult:
        """Remove the job and carry out the operations, in one transaction. Raise LeaseLost if it was given back.

        ```python
        client.queue("jobs").put("resize cat.png")
        with client.queue("jobs").take() as job:
            job.finish(put("results/cat.png", "resized"))
        ```

        What is written in this way is written once for each job, however often the job was taken. After another
        error it may be called again; otherwise the end of the block gives the job back.
        """
        is_held = self.is_held
        if self._is_finished:
            raise RuntimeError("the job is finished already: give all operations to one call of finish()")
        if self._is_given_back:  # its claim may exist for a moment longer
            raise LeaseLost(GIVEN_BACK_TEXT)
        removal = delete(self._prefix + JOBS + self._id), delete(self._prefix + TAKEN + self._id)
        self._deletes_key = True
        try:
            result = Txn(self._client).when(is_held).then(*operations, *removal).commit()
        except BaseException:
            self._has_failed = True
            raise
        if not result:
            raise LeaseLost(DOUBT_TEXT if self._has_failed else GIVEN_BACK_TEXT)
        self._is_finished = True
        self.lost.set()
        del result.results[len(operations) :]
        return result

    def _remove(self) -> None:
        """Finish it without operations. That may be repeated, so a member that hangs does not make it fail."""
        job = self._jobs + self._id
        removal = rpc.DeleteRangeRequest(key=job), rpc.DeleteRangeRequest(key=self._key)
        request = txn_request([self.is_held.build(self._client.space)], removal, [range_request(job, count_only=True)])
        was_lost, self._deletes_key = self.lost.is_set(), True
        answer = self._client.call(IDEMPOTENT_TXN, request)
        # If the job is gone while the lease lives, an earlier attempt of this call has removed it.
        if not answer.succeeded and (
            was_lost
            or answer.responses[0].response_range.count
            or (self._client.call(method.LEASE_TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=self._lease.id))).TTL < 0
        ):
            raise LeaseLost(GIVEN_BACK_TEXT)
        self._is_finished = True

    def _note_lead(self) -> None:
        """Let the next wait of this client for this queue do without the pause."""
        if self._prefix not in tuple(self._client._led_queues):
            self._client._led_queues.append(self._prefix)

    def _wait_free(self, wait: Wait) -> None:
        """Wait until there are jobs that no worker has taken, and note the first ones."""
        leads = False
        with suppress(ValueError):
            self._client._led_queues.remove(self._prefix)
            leads = True
        try:
            while True:
                header = self._read_free(wait)
                if self._free:
                    return
                wait.watch(watch_request(self._client.space.key(self._prefix), prefix=True), header)
                # Workers that seed `random` alike must not draw the same pauses.
                chance = 0.0 if leads else SystemRandom().random()
                self._wait_unclaimed(wait, PAUSE_STEP_SECONDS * log1p(chance * (PAUSE_CROWD - 1)))
        except TimeoutError:
            if leads:
                self._note_lead()
            raise

    def _read_free(self, wait: Wait) -> rpc.ResponseHeader:
        """Note the first free jobs; return the header of the first read."""
        claims = range_request(self._claims, prefix=True, keys_only=True)
        jobs = range_request(self._jobs, prefix=True, keys_only=True, limit=CANDIDATES)
        headers = []
        while True:
            header, (claimed, page) = wait.read(claims, jobs)
            headers.append(header)
            taken = {kv.key.removeprefix(self._claims) for kv in claimed.kvs}
            names = (kv.key.removeprefix(self._jobs) for kv in page.kvs)
            self._free = [name for name in names if JOB_ID.fullmatch(name) and name not in taken][:CANDIDATES]
            if self._free or not page.more:
                return headers[0]
            jobs.key, jobs.limit = page.kvs[-1].key + b"\0", min(len(taken) + 2 * jobs.limit, PAGE_KEYS)

    def _wait_unclaimed(self, wait: Wait, pause: float) -> None:
        """Return when a job has been free for `pause` seconds, or if the queue must be read again."""
        free: dict[bytes, float] = {}  # since when; the oldest first
        finished = 0  # the revision of the last removal of a job, which also deletes its claim
        while (event := wait.next_change(next(iter(free.values()), inf) + pause)) is not None:
            folder, _, name = event.kv.key.removeprefix(self._prefix).partition(b"/")
            if folder + b"/" not in (JOBS, TAKEN) or not JOB_ID.fullmatch(name):
                continue
            is_job = folder + b"/" == JOBS
            if is_job and event.is_delete:
                finished = event.kv.mod_revision
            if is_job == event.is_delete:
                free.pop(name, None)
            elif event.kv.mod_revision != finished or is_job:
                free.setdefault(name, monotonic())

    def _take(self, wait: Wait) -> tuple[bytes, int]:
        while self._free:
            try:
                claims = self._claim(wait)
            except TooManyOps:
                if len(self._free) == 1:
                    raise
                del self._free[len(self._free) // 2 :]
                continue
            for claim in claims.kvs:
                if claim.lease == self._lease.id:
                    name = claim.key.removeprefix(self._claims)
                    _, (job,) = wait.read(range_request(self._jobs + name))
                    if not job.kvs:
                        raise LeaseLost
                    self._id, self._value = name, job.kvs[0].value
                    return claim.key, claim.create_revision
            self._read_free(wait)
        raise LeaseLost  # others were faster: as if the claim were lost at once

    def _claim(self, wait: Wait) -> rpc.RangeResponse:
        """Claim the first job of `_free` that still is free, unless the lease has a claim; return all claims."""
        chain: list[rpc.TxnRequest] = []
        for name in reversed(self._free):
            is_free = compare("version", self._jobs + name, ">", 0), compare("version", self._claims + name, "=", 0)
            chain = [txn_request(is_free, [put_request(self._claims + name, lease=self._lease.id)], chain)]
        claims = range_request(self._claims, prefix=True)
        has_none = compare("lease", claims.key, "!=", self._lease.id)
        has_none.range_end = claims.range_end
        request = txn_request([has_none], [*chain, claims], [claims])
        answer = wait.scope.call(IDEMPOTENT_TXN, request, timeout=wait.request_seconds())
        return answer.responses[-1].response_range


class JobQueue:
    """A queue with any number of writers and takers. It has no state of its own, so that all can share the object."""

    def __init__(self, client: Store, name: Text, ttl: int) -> None:
        self._client = client
        self._prefix = to_bytes(name) + b"/"
        self._ttl = ttl

    def __repr__(self) -> str:
        return describe(self, name=self._prefix[:-1], ttl=self._ttl)

    def put(self, value: Text, *, timeout: float | None = USE_DEFAULT) -> None:
        """Add a job at the end.

        ```python
        client.queue("jobs").put("resize cat.png")
        ```
        """
        value, scope = to_bytes(value), Scope(self._client)
        request = range_request(self._client.space.key(self._prefix + JOBS), count_only=True)
        revision = (scope.call(method.KV_RANGE, request, timeout=timeout)).header.revision
        job = b"%019d-%s" % (revision, os.urandom(12).hex().encode())
        scope.put(self._prefix + JOBS + job, value, timeout=timeout)

    def take(self, *, timeout: float | None = None) -> Job:
        """Return the next job. Its block begins when there is one; after `timeout` seconds TimeoutError is raised.

        ```python
        with client.queue("jobs").take(timeout=60) as job:
            print(job.text)
        ```
        """
        return Job(self._client, self._prefix, self._ttl, timeout)

    def count(self, *, timeout: float | None = USE_DEFAULT) -> int:
        """Return how many jobs are not finished, with those that are taken.

        ```python
        left = client.queue("jobs").count()
        ```
        """
        first, end = self._client.space.prefix(self._prefix + JOBS)
        request = range_request(first, range_end=end, keys_only=True)
        count = 0
        for page in read_pages(Scope(self._client), request, page=10 * PAGE_KEYS, timeout=timeout):
            count += sum(JOB_ID.fullmatch(kv.key, len(first)) is not None for kv in page.kvs)
        return count
