"""Runs attempts to connect side by side, as tasks, and keeps the first that succeeds. See `race`."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable

from etcdkit.base.errors import EtcdError
from etcdkit.transport.grpc.race import STAGGER_SECONDS


class AsyncRace[Owner]:
    """One race."""

    def __init__(self, connect: Callable[[Owner], Awaitable[object]], stagger_seconds: float = STAGGER_SECONDS) -> None:
        self._connect = connect
        self._stagger_seconds = stagger_seconds
        # Why owners have lost. One that was overtaken by a later one has a TimeoutError.
        self.failures: dict[Owner, Exception] = {}

    async def run(self, owners: Iterable[Owner]) -> Owner | None:
        """Return the winner, or None if all have failed. Others that succeed in the same moment stay connected."""
        waiting = list(owners)
        running: dict[asyncio.Task[bool], Owner] = {}
        try:
            while waiting or running:
                if waiting:
                    owner = waiting.pop(0)
                    running[asyncio.create_task(self._attempt(owner))] = owner
                seconds = self._stagger_seconds if waiting else None
                await asyncio.wait(running, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
                slow = []
                for task, owner in list(running.items()):
                    if not task.done():
                        slow.append(owner)
                        continue
                    del running[task]
                    if task.result():
                        self.failures.update((each, TimeoutError()) for each in slow)
                        return owner
            return None
        finally:
            for task in running:
                task.cancel()
            if running:
                await asyncio.wait(running)

    async def _attempt(self, owner: Owner) -> bool:
        try:
            await self._connect(owner)
        except (OSError, EtcdError) as error:
            self.failures[owner] = error
            return False
        return True
