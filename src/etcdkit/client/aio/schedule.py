"""Adds a job to a queue at each due time, while its block runs. `queues/schedule.py` has the rules."""

import os
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Final
from weakref import WeakValueDictionary

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.block_work import AsyncBlockWork
from etcdkit.client.aio.job_admin import AsyncQueueAdmin
from etcdkit.client.aio.keeper import AsyncKeeper
from etcdkit.client.aio.lease import RETRY_SECONDS
from etcdkit.client.aio.runtime import AsyncFlag
from etcdkit.client.aio.scope import AsyncScope
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.core.watch import Output
from etcdkit.client.log import Reminder, logger
from etcdkit.client.queues.format import SCHEDULES, Header, JobPut, now_microseconds
from etcdkit.client.queues.schedule import Cursor, Planner, decode_cursor, encode_cursor
from etcdkit.client.queues.timetable import Timetable
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio_watch import AsyncWatcher
from etcdkit.client.rpc.request import Operation, compare, put_request, range_request, txn_request, watch_request
from etcdkit.client.writes import GRANT, IDEMPOTENT_TXN
from etcdkit.pb import rpc_pb2 as rpc

# A holder looks at its clock and at the cursor at least this often: the clock may have been set.
LOOK_SECONDS: Final = 10.0
# Those in a block, by process, client and key. The pytest fixtures end what a test leaves open.
OPEN: WeakValueDictionary[tuple[int, int, bytes], AsyncSchedule] = WeakValueDictionary()


class AsyncSchedule(AsyncBlockWork):
    """Any number of processes may hold it. Each due time becomes one job, whose `due` is that time, and
    whose `schedule` is the schedule's name.

    ```python
    async with client.queue("jobs").schedule("report", "send the report", every=3600):
        print("a job is added at each full hour")
    ```

    If no holder runs or reaches the cluster, the times that were missed become one job afterwards. A holder that
    cannot add a job keeps trying, and the logger `etcdkit.schedule` warns once a minute.

    If the only holder's clock is more than a minute ahead, it adds jobs early. Once the clock is right, the schedule
    goes on, and later skips the times that were used.
    """

    def __init__(
        self, client: AsyncStore, prefix: bytes, name: bytes, value: bytes, timetable: Timetable, overlap: bool = True
    ) -> None:
        super().__init__()
        self._client = client
        self._prefix = prefix
        self._key = prefix + SCHEDULES + name
        self._name = name.decode(errors="backslashreplace")
        self._value = value
        self._overlap = overlap
        self._timetable = timetable
        self._identity = os.getpid(), id(client), self._key
        self._watcher: AsyncWatcher | None = None

    def __repr__(self) -> str:
        return describe(self, key=self._key, timetable=self._timetable.text)

    async def __aenter__(self) -> AsyncSchedule:
        if not self._in_block.acquire(blocking=False):
            raise RuntimeError("the schedule is in a block already: enter it only once at a time")
        try:
            self._identity = os.getpid(), id(self._client), self._key
            if OPEN.setdefault(self._identity, self) is not self:  # the later one would silence the other
                raise ValueError(f"this client holds the schedule {self._key!r} already: give each its own name")
            keeper, scope, planner = AsyncKeeper(self._client), AsyncScope(self._client), Planner(self._timetable)
            while True:
                found, cursor = await self._read(scope)
                now = now_microseconds()
                cursor = planner.begin(cursor, now)
                if cursor is None or await self._write(scope, found, cursor, now):
                    break
            self._work = keeper.background(partial(self._run, keeper, planner), f"schedule {self._key!r}")
            self._work.start()
        except BaseException:
            await self._end()
            raise
        return self

    def _forget(self) -> None:
        if OPEN.get(self._identity) is self:
            del OPEN[self._identity]

    def _wake(self) -> None:
        if self._watcher is not None:
            self._watcher.close()

    async def _run(self, keeper: AsyncKeeper[AsyncStore], planner: Planner, stopping: AsyncFlag) -> None:
        reminder = Reminder("etcdkit.schedule")
        while not stopping.is_set():
            try:
                await self._step(keeper.client, planner, stopping)
            except (EtcdError, ValueError) as error:
                if not stopping.is_set():
                    reminder.warn("%r adds no jobs, trying again: %s", self._key, error)
                await stopping.wait_for(RETRY_SECONDS)

    async def _step(self, client: AsyncStore, planner: Planner, stopping: AsyncFlag) -> None:
        found, cursor = await self._read(client)
        if cursor is not None and cursor.timer not in (0, planner.timer):
            timer = await client.call(method.LEASE_TIME_TO_LIVE, rpc.LeaseTimeToLiveRequest(ID=cursor.timer))
            planner.note_timer(cursor.timer, timer.TTL, monotonic())
        now = now_microseconds()
        step = planner.step(cursor, now, monotonic())
        if step.cursor is None:
            await self._wait_change(client, found.header, min(step.seconds, LOOK_SECONDS), stopping)
        elif not stopping.is_set() and await self._write(client, found, step.cursor, now, step.due):
            planner.note_written(step.cursor)
            if cursor is not None and step.due is not None and cursor.is_ahead_of(now):
                logger().warning("%r was ahead of this clock, and goes on from the present time", self._key)

    async def _read(self, client: AsyncStore) -> tuple[rpc.RangeResponse, Cursor | None]:
        found = await client.call(method.KV_RANGE, range_request(self._key))
        return found, decode_cursor(self._key, found.kvs[0].value) if found.kvs else None

    async def _write(
        self, client: AsyncStore, found: rpc.RangeResponse, cursor: Cursor, now: int, due: int | None = None
    ) -> bool:
        """Write the cursor, and the job of a due time, unless the cursor has changed since `found`."""
        writes: list[Operation] = []
        if due is not None and (self._overlap or not await self._is_last_job_open(client, cursor)):
            # The id leads to the job, also after a failed attempt has moved it.
            header = Header(None if self._overlap else f"schedule/{self._name}/{due}", due, schedule=self._name)
            cursor = cursor._replace(job_id=header.id)
            writes.append(JobPut(self._prefix, self._value, header).build_at(found.header.revision))
        response = await self._replace(client, found.kvs[0].mod_revision if found.kvs else 0, cursor, *writes)
        if response.succeeded and cursor.clock == now:
            await self._maybe_start_timer(client, response.header.revision, cursor)
        return response.succeeded

    async def _maybe_start_timer(self, client: AsyncStore, revision: int, cursor: Cursor) -> None:
        """For a cursor that has this holder's clock. It is a second write, so that only one holder grants a lease."""
        if (ttl := cursor.find_timer_ttl()) is not None:
            with suppress(EtcdError):  # the schedule also works without a timer
                lease = await client.call(GRANT, rpc.LeaseGrantRequest(TTL=ttl))
                await self._replace(client, revision, cursor.with_timer(lease.ID, ttl))

    async def _replace(self, client: AsyncStore, revision: int, cursor: Cursor, *writes: Operation) -> rpc.TxnResponse:
        is_unchanged, put = compare("mod", self._key, "=", revision), put_request(self._key, encode_cursor(cursor))
        return await client.call(IDEMPOTENT_TXN, txn_request([is_unchanged], [*writes, put]))

    async def _is_last_job_open(self, client: AsyncStore, cursor: Cursor) -> bool:
        """A failed job does not count, so that one failure cannot end the schedule."""
        job = None if cursor.job_id is None else await AsyncQueueAdmin(client.call, self._prefix).get(cursor.job_id)
        if job is None or job.state == "failed":
            return False
        logger().info("%r skips a due time: its last job is %s", self._key, job.state)
        return True

    async def _wait_change(
        self, client: AsyncStore, after: rpc.ResponseHeader, seconds: float, stopping: AsyncFlag
    ) -> None:
        until = monotonic() + seconds
        watcher = self._watcher = client.open_watch(watch_request(self._key, start_revision=after.revision + 1))
        watcher.supervise(after)
        try:
            with suppress(TimeoutError):
                while not stopping.is_set() and monotonic() < until:
                    update = await watcher.next_update(max(until - monotonic(), 0.0))
                    if update.error is not None or update.kind is Output.ENDED or update.response.events:
                        return
        finally:
            watcher.close()
