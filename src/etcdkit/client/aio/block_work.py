"""The background work of an object that has one block at a time, such as a registration or a schedule."""

import threading
from abc import ABC, abstractmethod

from etcdkit.client.aio.runtime import INTERRUPTS, AsyncBackground


class AsyncBlockWork(ABC):
    """A subclass takes `_in_block` and sets `_work` when its block begins, and calls `_end` if that fails."""

    def __init__(self) -> None:
        self._in_block = threading.Lock()  # never waited for
        self._work: AsyncBackground | None = None

    async def __aexit__(self, *exc_info: object) -> None:
        if self._work is not None:
            await self._end()

    async def _end(self) -> None:
        work, self._work = self._work, None
        try:
            await self._stop(work)
        except INTERRUPTS:
            await self._stop(work)
            raise
        finally:
            try:
                self._forget()
            finally:
                self._in_block.release()

    async def _stop(self, work: AsyncBackground | None) -> None:
        """It is called again if it was interrupted."""
        if work is not None:
            await work.stop(self._wake)

    def _abandon(self) -> None:
        """End the work. This needs no event loop and no member."""
        if self._work is not None:
            self._work.cancel(self._wake)

    @abstractmethod
    def _wake(self) -> None:
        """End what the work waits for."""

    @abstractmethod
    def _forget(self) -> None:
        """Drop what belongs to the block that has ended."""
