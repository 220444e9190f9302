"""Reads the whole store once a day, slowly, to find damage in records that no client asks for.

A start verifies everything, too, so it counts as the first scrub. The backend stops the member if it finds damage.
"""

import asyncio
from contextlib import closing
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import TaskOwner, wait_for_turn
from etcdkit.server.environment import Environment
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.maintenance_rules import Task

INTERVAL_SECONDS: Final = 24 * 3600.0
# A store of 10 GB takes about an hour and a half.
BYTES_PER_SECOND: Final = 2_000_000


class Scrub:
    """`last_success_seconds` is a Unix time."""

    def __init__(
        self, environment: Environment, backend: ServerBackend, schedule: TaskSchedule, tasks: TaskOwner
    ) -> None:
        self._environment = environment
        self._backend = backend
        self._tasks = tasks
        self._began_at = environment.loop.time()
        self._schedule = schedule
        self.last_success_seconds = environment.wall_ns() / 1e9

    def tick(self, now: float) -> None:
        """Start a scrub if one is due."""
        is_due = now >= self._began_at + INTERVAL_SECONDS
        if is_due and not self._schedule.has(Task.SCRUB):
            self._began_at = now
            self._tasks.start(self._run())

    async def _run(self) -> None:
        verified_bytes = 0
        try:
            async with self._schedule.admit(Task.SCRUB):
                with closing(self._backend.start_scrub()) as steps:
                    for size in steps:
                        verified_bytes += size
                        await asyncio.sleep(size / BYTES_PER_SECOND)
                        await wait_for_turn("hashes")
        except StorageError as error:  # not always damage: clients may have taken all read transactions
            log_warn(self._environment.log, "failed to scrub the store", error=str(error))
            return
        self.last_success_seconds = self._environment.wall_ns() / 1e9
        log_info(self._environment.log, "scrubbed the store; it is intact", bytes=verified_bytes)
