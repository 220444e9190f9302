"""Admits a member's maintenance tasks by the rules in storage/maintenance_rules.py.

Tasks that compete are admitted in the order in which they become ready, so none can starve another.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from typing import Final

from etcdkit.base.host.memory_plan import CHILD_BYTES
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.maintenance_rules import AT_ONCE_MAX, EXCLUSIVE, MAP_READERS, Task
from etcdkit.transport.flow.reserve import Reserve

POLL_SECONDS: Final = 0.02


class TaskSchedule:
    """A task runs inside `async with schedule.admit(task)`."""

    def __init__(self, backend: ServerBackend, reserve: Reserve) -> None:
        self._reserve = reserve
        self._backend = backend
        self._slots = {task: asyncio.Semaphore(AT_ONCE_MAX[task]) for task in Task}
        self._slots[Task.CLIENT_SNAPSHOT] = asyncio.Semaphore(reserve.plan.client_snapshots)
        self._exclusive = asyncio.Lock()
        self._counts: Counter[Task] = Counter()
        self._held_back: Counter[Task] = Counter()

    def has(self, task: Task) -> bool:
        """Return whether such a task runs or waits."""
        return self._counts[task] > 0

    def is_ready(self, task: Task) -> bool:
        """Return whether such a task runs, or waits only for other tasks."""
        return self.has(task) and not self._held_back[task]

    def is_full(self, task: Task) -> bool:
        """Return whether such a task would wait for others of its kind."""
        return self._slots[task].locked()

    @asynccontextmanager
    async def admit(self, task: Task) -> AsyncIterator[None]:
        """Wait until the task may run."""
        self._counts[task] += 1
        try:
            async with self._slots[task]:
                # Before the lock, so that compactions go on while a defragmentation waits for disk space.
                await self._wait_for_resources(task)
                child_bytes = CHILD_BYTES if task == Task.CLIENT_SNAPSHOT else 0
                self._reserve.child_bytes += child_bytes
                try:
                    async with self._exclusive if task in EXCLUSIVE else nullcontext():
                        yield
                finally:
                    self._reserve.child_bytes -= child_bytes
        finally:
            self._counts[task] -= 1

    async def _wait_for_resources(self, task: Task) -> None:
        self._held_back[task] += 1
        try:
            while self._must_wait(task):
                await asyncio.sleep(POLL_SECONDS)
        finally:
            self._held_back[task] -= 1

    def _must_wait(self, task: Task) -> bool:
        if task == Task.DEFRAGMENTATION:
            return self._backend.needs_space_of_replaced_store()
        if task == Task.CLIENT_SNAPSHOT and self._reserve.child_bytes and self._reserve.is_exhausted:
            return True
        return task in MAP_READERS and self._backend.is_map_waiting
