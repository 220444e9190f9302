"""Runs a worker's handler for one job, and decides what becomes of the job.

    the handler returns                   the job is finished
    it raises, or passes the time limit   a failed attempt
    it meets an outage or a full store    the job returns after a pause       no attempt
    the job is lost                       it has returned already             no attempt, unless the process stood still
    the worker ends, and `grace` is over  the job returns at once             no attempt

The handler has a task or a thread of its own, so that the job can be taken from it. An attempt that must not count is
withdrawn before its lease ends: the next worker counts the records of the attempts as soon as the job is free.
"""

from collections.abc import Callable
from enum import Enum, auto
from math import inf
from time import monotonic
from typing import Final, NamedTuple

from etcdkit.base.errors import EtcdError, UserEmpty
from etcdkit.client.aio.jobs import HAS_LEFT, AsyncJob, Stage
from etcdkit.client.aio.lease import RETRY_SECONDS, STALL_TEXT
from etcdkit.client.aio.runtime import AsyncBackground, AsyncFlag, AsyncOutcome, resolve
from etcdkit.client.core.failure import CLOSED_REASON, Failure, classify, is_outage
from etcdkit.client.errors import Closed, LeaseLost
from etcdkit.client.log import visible_logger
from etcdkit.client.queues.format import name_of

LOGGER_NAME: Final = "etcdkit.worker"
# How often it looks whether a running job was lost or recalled. That costs no request.
LOOK_SECONDS: Final = 0.1
# A cancelled handler gets this long for its clean-up, before its job is free for other workers.
CANCEL_SECONDS: Final = 1.0
OUTAGE_PAUSE_SECONDS: Final = 2.0

type AsyncHandler = Callable[[AsyncJob], AsyncOutcome[object]]


class AsyncOrders(NamedTuple):
    """What a worker tells all its attempts."""

    handler: AsyncHandler
    time_limit: float | None
    stopping: AsyncFlag  # it takes no more jobs
    recalled: AsyncFlag  # running jobs must be given back


class End(Enum):
    RETURNED = auto()  # or raised
    OVERDUE = auto()
    LOST = auto()
    RECALLED = auto()


def is_permanent(error: EtcdError) -> bool:
    """Return whether a request of the worker itself will be refused until an operator changes a setting."""
    if isinstance(error, (Closed, LeaseLost)) or CLOSED_REASON in (error.reason, error.text):
        return False
    return classify(error) is Failure.FINAL or isinstance(error, UserEmpty)


async def withdraw(job: AsyncJob, orders: AsyncOrders) -> None:
    """Let the attempt not count. Keep trying during an outage, also after the job is lost."""
    while True:
        try:
            return await job._delete_attempt()
        except EtcdError as error:
            if is_permanent(error) or await orders.recalled.wait_for(RETRY_SECONDS):
                return


class AsyncAttempt:
    """For a job that is held."""

    def __init__(self, job: AsyncJob, orders: AsyncOrders) -> None:
        self._job = job
        self._orders = orders
        self._label = f"job {job.id or name_of(job._job).decode()!r} of {job._prefix[:-1]!r}"
        self._has_returned = AsyncFlag()
        self._error: BaseException | None = None  # of the handler

    async def run(self) -> None:
        """Return when the handler has, or when the worker stops. Raise a permanent error of the worker's requests."""
        try:
            call = AsyncBackground(self._call_handler, self._label)
            call.start()
            end = await self._supervise()
            # async only
            if end is not End.RETURNED:
                await call.stop(None, CANCEL_SECONDS)
            # end
            await self._settle(end)
        finally:
            await self._job._end()
        if not self._has_returned.is_set():
            await self._wait_returned()

    async def _call_handler(self, _: AsyncFlag) -> None:
        try:
            await resolve(self._orders.handler(self._job))
        except BaseException as error:  # a handler that calls `sys.exit` fails only its job
            self._error = error
            # async only
            if isinstance(error, KeyboardInterrupt):  # it is meant for the event loop
                raise
            # end
        finally:
            self._has_returned.set()

    async def _supervise(self) -> End:
        deadline = monotonic() + (inf if self._orders.time_limit is None else self._orders.time_limit)
        while not await self._has_returned.wait_for(max(min(LOOK_SECONDS, deadline - monotonic()), 0.0)):
            if monotonic() >= deadline:
                return End.OVERDUE
            if self._job._is_taken_away:
                return End.LOST
            if self._orders.recalled.is_set():
                return End.RECALLED
        return End.RETURNED

    async def _settle(self, end: End) -> None:
        error = self._error
        if end is End.OVERDUE:
            overdue = TimeoutError(f"the handler has passed its time limit of {self._orders.time_limit:g} s")
            overdue.__cause__ = error  # a cancellation shows where it has waited
            await self._fail(overdue)
        elif end is End.RECALLED:
            if self._job._maybe_become(Stage.RELEASED):
                self._warn("is given back, because its worker ends")
                self._job.lost.set()
                await withdraw(self._job, self._orders)
        elif end is End.LOST or self._job._is_taken_away:
            await self._settle_loss(error)
        elif error is None:
            await self._finish()
        elif is_outage(error):
            await self._return_after(error)
        else:
            await self._fail(error)

    async def _finish(self) -> None:
        if self._job._stage is Stage.IN_DOUBT:
            await self._fail(RuntimeError("the handler has returned, although its job.finish() had failed"))
            return
        try:
            await self._job._remove()
        except LeaseLost:
            await self._settle_loss(None)
        except EtcdError as error:
            await self._return_after(error)
            if is_permanent(error):
                raise

    async def _fail(self, error: BaseException) -> None:
        visible_logger(LOGGER_NAME).error("%s has failed in attempt %d", self._label, self._job.attempt, exc_info=error)
        await self._job._set_aside(error)

    async def _settle_loss(self, error: BaseException | None) -> None:
        lease = self._job._lease
        has_stalled = lease._has_stalled
        self._job._maybe_become(Stage.RELEASED)
        if has_stalled:  # the job may be the cause, so it must be able to run out of attempts
            self._warn(f"is lost, which costs an attempt: {STALL_TEXT} for longer than the ttl of {lease.ttl} s")
            return
        is_news = isinstance(error, Exception) and not isinstance(error, LeaseLost)
        self._warn("is lost: its lease has ended, or its claim was deleted", error if is_news else None)
        await withdraw(self._job, self._orders)

    async def _return_after(self, error: BaseException) -> None:
        job = self._job
        if job._stage in HAS_LEFT:
            self._warn("has met an error of the cluster after its end", error)
            return
        self._warn("returns to the queue after an error of the cluster", error)
        if job._maybe_become(Stage.RELEASED) and await job._maybe_delay(OUTAGE_PAUSE_SECONDS):
            return
        # The cluster takes no write, so the pause is spent here.
        await withdraw(job, self._orders)
        await self._orders.stopping.wait_for(OUTAGE_PAUSE_SECONDS)

    async def _wait_returned(self) -> None:
        self._warn("was taken from its handler, which still runs and keeps its slot")
        while not await self._has_returned.wait_for(LOOK_SECONDS):
            if self._orders.stopping.is_set():
                return
        self._warn("has no handler any more, so its slot is free", self._error)

    def _warn(self, text: str, error: BaseException | None = None) -> None:
        visible_logger(LOGGER_NAME).warning("%s %s", self._label, text, exc_info=error)
