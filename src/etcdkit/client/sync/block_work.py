# Generated from client/aio/block_work.py by tools/generate_sync_client.py. Do not edit.
"""The background work of an object that has one block at a time, such as a registration or a schedule."""

import threading
from abc import ABC, abstractmethod

from etcdkit.client.sync.runtime import INTERRUPTS, Background


class BlockWork(ABC):
    """A subclass takes `_in_block` and sets `_work` when its block begins, and calls `_end` if that fails."""

    def __init__(self) -> None:
        self._in_block = threading.Lock()  # never waited for
        self._work: Background | None = None

    def __exit__(self, *exc_info: object) -> None:
        if self._work is not None:
            self._end()

    def _end(self) -> None:
        work, self._work = self._work, None
        try:
            self._stop(work)
        except INTERRUPTS:
            self._stop(work)
            raise
        finally:
            try:
                self._forget()
            finally:
                self._in_block.release()

    def _stop(self, work: Background | None) -> None:
        """It is called again if it was interrupted."""
        if work is not None:
            work.stop(self._wake)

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
