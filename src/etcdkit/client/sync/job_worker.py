# Generated from client/aio/job_worker.py by tools/generate_sync_client.py. Do not edit.
"""Takes the jobs of a queue in the background, and runs a handler for each. `job_attempt.py` has the rules for a job.

Each slot takes a job and runs it, in a loop. Slots that find the queue empty line up, and only the first one watches:
each watch would receive the value of each new job.
"""

# Few programs need these, and they are slow to import.
__lazy_modules__ = ["etcdkit.client.stop_signals", "inspect"]

import inspect
import threading
from collections.abc import Callable
from functools import partial
from math import inf
from time import monotonic
from typing import Final
from weakref import WeakValueDictionary

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.client.durations import Duration, to_seconds
from etcdkit.client.errors import QueueEmpty
from etcdkit.client.log import Reminder, visible_logger
from etcdkit.client.space import to_number
from etcdkit.client.stop_signals import STOPPABLE, StopSignals
from etcdkit.client.sync.job_attempt import (
    CANCEL_SECONDS,
    LOGGER_NAME,
    Attempt,
    Handler,
    Orders,
    is_permanent,
    withdraw,
)
from etcdkit.client.sync.jobs import Job
from etcdkit.client.sync.keeper import Keeper
from etcdkit.client.sync.lifecycle import END_SECONDS
from etcdkit.client.sync.runtime import Background, Flag, Home
from etcdkit.client.sync.store import Store
from etcdkit.client.sync.turns import Turns
from etcdkit.client.sync.waiting import Wait
from etcdkit.pb import rpc_pb2 as rpc

# The pause after a take that has failed.
RETRY_SECONDS: Final = 1.0
# How often `wait` looks for a signal. The system may give it to any thread, which does not wake the main one.
SIGNAL_LOOK_SECONDS: Final = 0.2
# After `grace`, the end of the block waits this long for the jobs to be given back.
RECALL_SECONDS: Final = CANCEL_SECONDS + END_SECONDS
# Those in a block, by their identities. The pytest fixtures end what a test leaves open.
OPEN: WeakValueDictionary[int, Worker] = WeakValueDictionary()


class _Look(Wait):
    """Ends where a wait would begin to watch. Unlike a timeout of zero, that leaves each request its usual time."""

    def watch(self, request: rpc.WatchCreateRequest, after: rpc.ResponseHeader) -> None:
        raise QueueEmpty


class Worker:
    """Runs a handler for each job of a queue, during its block. `queue.work` makes one.

    The logger `etcdkit.worker` gets each failure, with its traceback.
    """

    def __init__(
        self,
        client: Store,
        make_job: Callable[[Store], Job],
        name: bytes,
        handler: Handler,
        concurrency: int,
        time_limit: Duration | None,
        grace: Duration,
    ) -> None:
        _check_handler(handler)
        if to_number(concurrency, "concurrency") < 1:
            raise ValueError(f"concurrency must be 1 or more, not {concurrency}")
        limit_seconds = None if time_limit is None else to_seconds(time_limit, "time_limit")
        if limit_seconds == 0:
            raise ValueError("time_limit must be more than zero seconds, or None for no limit")
        self._client = client
        self._make_job = make_job
        self._name = name
        self._concurrency = concurrency
        self._grace_seconds = to_seconds(grace, "grace")
        self._grace_until = inf
        self._orders = Orders(handler, limit_seconds, stopping=Flag(), recalled=Flag())
        self._in_use = threading.Lock()  # never waited for
        self._home: Home | None = None  # of its block
        self._slots: list[tuple[Background, Flag]] = []  # the flag is set when the slot has ended
        self._idle_slots = Turns()
        self._wait: Wait | None = None  # of the first idle slot
        self._reminder = Reminder(LOGGER_NAME)
        self._error: Exception | None = None  # that has stopped it

    def __repr__(self) -> str:
        return describe(self, queue=self._name, concurrency=self._concurrency)

    def __enter__(self) -> Worker:
        if not self._in_use.acquire(blocking=False):
            raise RuntimeError("a worker has one block: call queue.work() for each")
        self._home, keeper = Home(), Keeper(self._client)
        try:
            OPEN[id(self)] = self
            STOPPABLE.add(self)
            for _ in range(self._concurrency):
                has_ended = Flag()
                slot = keeper.background(partial(self._run_slot, keeper, has_ended), f"worker {self._name!r}")
                self._slots.append((slot, has_ended))
                slot.start()
        except BaseException:
            self._abandon()
            raise
        return self

    def __exit__(self, kind: type[BaseException] | None = None, *details: object) -> None:
        if self._home is None or self._home.is_forked:  # a forked process leaves the jobs to its parent
            return
        try:
            self._begin_grace()
            self._wait_slots(self._grace_until - monotonic())
        finally:  # a second interruption only cuts the grace short
            self._abandon()
            self._wait_slots(RECALL_SECONDS)
            for slot, _ in self._slots:
                slot.stop()
        if kind is None and self._error is not None:
            raise self._error

    def wait(self) -> None:
        """Return at SIGTERM or Ctrl+C, or when the block ends. Raise the error that has stopped the worker, if any.

        ```python
        def serve(handler):
            with client.queue("jobs").work(handler) as worker:
                worker.wait()
        ```

        In the main thread it handles these two signals while it waits, and then restores the program's handlers.
        A signal stops all workers of the process: they take no more jobs, and their graces begin.
        """
        if self._home is None or self._home.is_forked:
            raise RuntimeError("the worker does not run: call wait() in the block of queue.work(), in the same process")
        with StopSignals() as signals:
            while not (self._orders.stopping.wait_for(SIGNAL_LOOK_SECONDS) or signals.has_arrived):
                pass
        if signals.has_arrived:  # their blocks end one after another, so the graces would add up
            for worker in STOPPABLE.copy():
                worker._begin_grace()
        if self._error is not None:
            raise self._error

    def _begin_grace(self) -> None:
        self._grace_until = min(self._grace_until, monotonic() + self._grace_seconds)
        self._stop_taking()

    def _stop_taking(self) -> None:
        self._orders.stopping.set()
        if self._home is not None and (wait := self._wait) is not None:
            self._home.call(wait.end)

    def _abandon(self) -> None:
        """Let the slots give their jobs back and end. This needs no event loop and no member."""
        self._orders.recalled.set()
        self._stop_taking()
        OPEN.pop(id(self), None)

    def _wait_slots(self, seconds: float) -> None:
        deadline = monotonic() + seconds
        for _, has_ended in self._slots:
            has_ended.wait_for(max(deadline - monotonic(), 0.0))

    def _run_slot(self, keeper: Keeper[Store], has_ended: Flag, _: Flag) -> None:
        try:
            job = None
            while not self._orders.stopping.is_set():
                job = self._take(keeper, is_idle=job is None)
                if job is not None and self._orders.stopping.is_set():
                    job.give_back()
                elif job is not None:
                    Attempt(job, self._orders).run()
        except Exception as error:
            if self._error is None:
                self._error = error
                visible_logger(LOGGER_NAME).error("the worker of %r takes no more jobs: %r", self._name, error)
            self._stop_taking()
        finally:
            has_ended.set()

    def _take(self, keeper: Keeper[Store], *, is_idle: bool) -> Job | None:
        """Return a job that is held; None if there is none now. Raise a permanent error."""
        ticket = object()
        try:
            if is_idle:
                self._idle_slots.take(None, ticket)
                wait = self._wait = Wait(keeper.client)
            else:
                wait = _Look(keeper.client)
            # After `_wait` is set: either this sees the flag, or `_stop_taking` sees the wait.
            return None if self._orders.stopping.is_set() else self._enter(self._make_job(keeper.client), wait)
        finally:
            self._idle_slots.leave(ticket)

    def _enter(self, job: Job, wait: Wait) -> Job | None:
        try:
            job._enter(wait)
            return job
        except TimeoutError:  # the queue is empty, or the wait was ended
            return None
        except EtcdError as error:
            if is_permanent(error):
                raise
            if not self._orders.stopping.is_set():
                self._reminder.warn("the worker of %r takes no jobs, trying again: %s", self._name, error)
        withdraw(job, self._orders)  # its claim may have been written
        self._orders.stopping.wait_for(RETRY_SECONDS)
        return None


def _check_handler(handler: object) -> None:
    if not callable(handler):
        raise TypeError(f"handler must be a function that takes a job, not {type(handler).__name__}")
    functions = handler, type(handler).__call__
    if any(inspect.isgeneratorfunction(each) or inspect.isasyncgenfunction(each) for each in functions):
        raise TypeError("handler must not be a generator: its code would never run")
    is_async = any(inspect.iscoroutinefunction(each) for each in functions)
    if is_async:
        raise TypeError("Client cannot run a coroutine function: give it a plain one, or use asyncio's client")
