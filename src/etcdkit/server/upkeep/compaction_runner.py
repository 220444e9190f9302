"""Runs the store's compaction in slices, with pauses between them, and lets callers wait for its end."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from typing import Final

from etcdkit.base.log import Duration, log_info
from etcdkit.server.metrics.source import MetricsSource
from etcdkit.server.pauses import Pauses
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.backend.bucket_store import ServerBackend

# The pause after a slice that deleted nothing: other requests get half of the time.
WALK_PAUSE_SECONDS: Final = 0.001
BUSY_POLL_SECONDS: Final = 0.01


class CompactionRunner:
    """At most one compaction runs; those that are requested meanwhile follow it (see state.mvcc.compaction)."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        store: Store,
        backend: ServerBackend,
        batch: int,
        pause_seconds: float,
        metrics: MetricsSource,
        pauses: Pauses,
        on_failure: Callable[[BaseException], None],
        log: logging.Logger,
        wall_ns: Callable[[], int] = time.time_ns,
    ) -> None:
        self._loop = loop
        self._store = store
        self._backend = backend
        self._batch = batch
        self._pause_seconds = pause_seconds
        self._metrics = metrics
        self._pauses = pauses
        self._on_failure = on_failure
        self._log = log
        self._wall_ns = wall_ns
        self._timer: asyncio.Handle | None = None
        self._started = 0.0
        self._waiting: list[asyncio.Future[None]] = []

    def start(self) -> None:
        """Start the compaction, unless it runs already."""
        if self._timer is None:
            self._started = self._loop.time()
            self._timer = self._loop.call_soon(self._step)

    async def wait_finished(self) -> None:
        """Wait until all compacted revisions are removed."""
        if not self._store.is_compacting:
            return
        future: asyncio.Future[None] = self._loop.create_future()
        self._waiting.append(future)
        self.start()
        await future

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        for future in self._waiting:
            future.cancel()

    def _step(self) -> None:
        if self._store.compaction.is_deleting and self._backend.is_disk_busy():
            # During a defragmentation, each deletion takes a new page in the store and another in the copy.
            self._timer = self._loop.call_later(BUSY_POLL_SECONDS, self._step)
            return
        began = self._loop.time()
        try:
            is_done = self._store.compact_step(self._batch)
        except Exception as error:  # a bug or a broken disk: the member stops
            self._on_failure(error)
            return
        took = self._loop.time() - began
        self._pauses.note("compaction", took)
        if not is_done:
            self._metrics.db_compaction_pause_duration_milliseconds.observe(took * 1000)
            pause = WALK_PAUSE_SECONDS if self._store.compaction.is_walking else self._pause_seconds
            self._timer = self._loop.call_later(pause, self._step)
            return
        self._timer = None
        self._finish()

    def _finish(self) -> None:
        took = self._loop.time() - self._started
        self._metrics.db_compaction_last = self._wall_ns() // 10**9
        self._metrics.db_compaction_total_duration_milliseconds.observe(took * 1000)
        log_info(
            self._log,
            "finished scheduled compaction",
            compact_revision=self._store.compact_revision,
            took=Duration(took),
        )
        waiting, self._waiting = self._waiting, []
        for future in waiting:
            if not future.done():
                future.set_result(None)
