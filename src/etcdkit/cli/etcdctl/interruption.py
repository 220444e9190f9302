"""SIGINT and SIGTERM for commands that must clean up before they end: lock and elect.

The first signal stops the block of code that waits. Later signals do nothing: they must not stop the clean-up. That
has a time limit instead, because it never ends without a quorum.
"""

import asyncio
import signal
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from etcdkit.cli.common.exits import ERROR, Exit

# Enough for an election, and less than a container gets between SIGTERM and SIGKILL.
CLEANUP_SECONDS: Final = 5.0


class Interrupted(Exit):
    """A signal stopped the block. If the command does not handle it, it ends as etcdctl does."""

    def __init__(self) -> None:
        super().__init__(ERROR, "context canceled")


class Interruption:
    """Handles both signals from its creation until the process ends."""

    def __init__(self) -> None:
        self._has_come = False
        self._limits: tuple[asyncio.Timeout, asyncio.Timeout] | None = None  # of the block, and of its clean-up
        loop = asyncio.get_running_loop()
        if sys.platform == "win32":  # Its event loop has no signal handlers, and SIGTERM cannot be caught.
            for number in (signal.SIGINT, signal.SIGBREAK):
                signal.signal(number, lambda *_: loop.is_closed() or loop.call_soon_threadsafe(self._on_signal))
        else:
            for number in (signal.SIGINT, signal.SIGTERM):
                loop.add_signal_handler(number, self._on_signal)

    @asynccontextmanager
    async def stops_block(self) -> AsyncIterator[None]:
        """Cancel what the block waits for when a signal comes, or has come before; then raise Interrupted."""
        # asyncio has no other way to cancel a part of a task than a timeout, here one without a time.
        block = asyncio.timeout(0 if self._has_come else None)
        cleanup = asyncio.timeout(CLEANUP_SECONDS if self._has_come else None)
        self._limits = block, cleanup
        try:
            async with cleanup, block:
                yield
        except TimeoutError:
            if block.expired():
                raise Interrupted from None
            raise
        finally:
            self._limits = None

    def _on_signal(self) -> None:
        if self._limits is not None and not self._has_come:
            block, cleanup = self._limits
            now = asyncio.get_running_loop().time()
            block.reschedule(now)
            cleanup.reschedule(now + CLEANUP_SECONDS)
        self._has_come = True
