"""Runs the work of a request, and abandons it if its client leaves."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

# Most requests are over by then, and so need no task that watches their client.
PATIENCE_SECONDS: Final = 0.02


async def run_unless_left(
    work: Awaitable[None], wait_left: Callable[[], Awaitable[None]], *, after_seconds: float = PATIENCE_SECONDS
) -> bool:
    """Await `work` in this task, and return whether it has finished.

    After `after_seconds`, `wait_left` runs beside it. If that returns or raises first, `work` is cancelled.
    """
    loop = asyncio.get_running_loop()
    scope = asyncio.timeout(None)
    watching: asyncio.Task[None] | None = None

    async def watch() -> None:
        with suppress(Exception):
            await wait_left()
        scope.reschedule(loop.time())

    def start_watching() -> None:
        nonlocal watching
        watching = loop.create_task(watch())

    timer = loop.call_later(after_seconds, start_watching)
    try:
        async with scope:
            await work
    except TimeoutError:
        if not scope.expired():
            raise
        return False
    finally:
        timer.cancel()
        if watching is not None and watching.cancel():
            await asyncio.wait((watching,))
    return True
