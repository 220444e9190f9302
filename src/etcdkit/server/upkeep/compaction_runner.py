"""Runs the store's compaction in slices, with pauses between them, and lets callers wait for its end.

    admitted by the schedule -> walk -> delete, as fast as the backend allows -> commit, estimate the freed space

A defragmentation waits for the compactions that were requested before it: otherwise it would copy their revisions.
"""

import asyncio
import logging
import time
from collections.abc import Callable
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import Duration, log_info, log_warn
from etcdkit.base.loop.allowance import get_allowance
from etcdkit.base.loop.tasks import TaskOwner, run_in_turns
from etcdkit.server.metrics.source import MetricsSource
from etcdkit.server.pauses import Pauses
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.maintenance_rules import Task, WhenPinned, decide_when_pinned

# The pause after a slice that deleted nothing: other requests get half of the time.
WALK_PAUSE_SECONDS: Final = 0.001
COMMIT_POLL_SECONDS: Final = 0.002
# For waits that may be long: for older readers, or for the end of a configured pause.
SLOW_POLL_SECONDS: Final = 0.05
NO_SPACE_RETRY_SECONDS: Final = 2.0


class CompactionRunner:
    """At most one compaction runs; those that are requested meanwhile follow it (see state.mvcc.compaction)."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        store: Store,
        backend: ServerBackend,
        schedule: TaskSchedule,
        get_quota_bytes: Callable[[], int],
        batch: int,
        pause_seconds: float,
        metrics: MetricsSource,
        pauses: Pauses,
        tasks: TaskOwner,
        log: logging.Logger,
        wall_ns: Callable[[], int] = time.time_ns,
    ) -> None:
        self._loop = loop
        self._store = store
        self._backend = backend
        self._schedule = schedule
        self._get_quota_bytes = get_quota_bytes
        self._batch = batch
        self._pause_seconds = pause_seconds
        self._metrics = metrics
        self._pauses = pauses
        self._tasks = tasks
        self._log = log
        self._wall_ns = wall_ns
        self._task: asyncio.Task[None] | None = None  # It stays after a stop or a failure, so that no other starts.
        self._waiting: dict[asyncio.Future[None], int] = {}  # with the revision that each waits for

    @property
    def is_running(self) -> bool:
        """Whether the store's sizes do not show the whole effect of a compaction yet."""
        return self._task is not None or self._store.is_compacting

    def start(self) -> None:
        """Start the compaction, unless it runs already."""
        if self._task is None:
            self._task = self._tasks.start(self._run_all())

    async def wait_finished(self) -> None:
        """Wait until the revisions that are compacted by now are removed. Raise EtcdError if the disk is full."""
        if not self.is_running:
            return
        future: asyncio.Future[None] = self._loop.create_future()
        self._waiting[future] = self._store.compact_revision
        self.start()
        await future

    def stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
        for future in self._waiting:
            future.cancel()

    async def _run_all(self) -> None:
        while self._store.is_compacting:
            try:
                async with self._schedule.admit(Task.COMPACTION):
                    await self._run_admitted()
            except OSError as error:
                log_warn(self._log, "cannot remove compacted revisions; trying again soon", error=str(error))
                for future in self._take_waiting(self._store.compact_revision):
                    future.set_exception(EtcdError(f"compaction: {error}"))
                await asyncio.sleep(NO_SPACE_RETRY_SECONDS)
        self._task = None
        for future in self._take_waiting(self._store.compact_revision):  # a leader's snapshot has ended their run
            future.set_result(None)

    async def _run_admitted(self) -> None:
        """Run compactions until none is left that a waiting defragmentation should see."""
        last_revision: int | None = None
        while self._store.is_compacting:
            started, revision = self._loop.time(), self._store.compaction.revision
            if last_revision is None and self._is_awaited():
                last_revision = self._store.compact_revision
            if not await self._remove(revision):
                return
            await self._measure()
            self._finish(revision, self._loop.time() - started)
            if last_revision is not None and revision >= last_revision:
                return

    async def _remove(self, revision: int) -> bool:
        """Run one compaction. Return False if it gives way to a defragmentation before its end. Raise OSError."""
        pinned_seconds = 0.0
        while self._store.is_compacting and self._store.compaction.revision == revision:
            when_pinned = decide_when_pinned(
                pinned_seconds, defragmentation_waits=self._is_awaited(), client_waits=bool(self._waiting)
            )
            if await self._step(may_grow=when_pinned != WhenPinned.WAIT):
                continue
            if not self._backend.are_deletions_committed():
                await self._wait_committed()
            elif when_pinned == WhenPinned.GROW_OR_YIELD:
                return False
            else:
                pinned_seconds += SLOW_POLL_SECONDS
                await asyncio.sleep(SLOW_POLL_SECONDS)
        return True

    async def _step(self, *, may_grow: bool) -> bool:
        """Run one slice and its pause. Return False if the backend takes no deletions now."""
        began = self._loop.time()
        count, pause = self._batch, WALK_PAUSE_SECONDS
        if keys := self._store.compaction.next_deletions(count):
            count = self._backend.admit_deletions(keys, self._get_quota_bytes(), may_grow=may_grow)
            if not count:
                return False
            pause = self._pause_seconds * count / self._batch
        is_done = self._store.compact_step(count)
        took = self._loop.time() - began
        get_allowance(self._loop).charge(took)
        self._pauses.note("compaction", took)
        if not is_done:
            self._metrics.db_compaction_pause_duration_milliseconds.observe(took * 1000)
            await self._pause(pause)
        return True

    async def _pause(self, seconds: float) -> None:
        """The pause is cut short for a defragmentation, whose client waits."""
        while seconds > SLOW_POLL_SECONDS and not self._is_awaited():
            seconds -= SLOW_POLL_SECONDS
            await asyncio.sleep(SLOW_POLL_SECONDS)
        await asyncio.sleep(WALK_PAUSE_SECONDS if self._is_awaited() else seconds)

    def _is_awaited(self) -> bool:
        return self._schedule.is_ready(Task.DEFRAGMENTATION)

    async def _wait_committed(self) -> None:
        while not self._backend.are_deletions_committed():
            if not self._backend.is_committing():
                self._backend.commit_soon()
            self._backend.poll(self._loop.time())  # an idle member would begin the commit only at its next tick
            await asyncio.sleep(COMMIT_POLL_SECONDS)

    async def _measure(self) -> None:
        await self._wait_committed()
        await run_in_turns(self._backend.end_deletions(), "compaction")

    def _finish(self, revision: int, took: float) -> None:
        self._metrics.db_compaction_last = self._wall_ns() // 10**9
        self._metrics.db_compaction_total_duration_milliseconds.observe(took * 1000)
        log_info(self._log, "finished scheduled compaction", compact_revision=revision, took=Duration(took))
        for future in self._take_waiting(revision):
            future.set_result(None)

    def _take_waiting(self, revision: int) -> list[asyncio.Future[None]]:
        """Return the callers that still wait for `revision` or an older one."""
        due = [future for future, wanted in self._waiting.items() if wanted <= revision]
        for future in due:
            del self._waiting[future]
        return [future for future in due if not future.done()]
