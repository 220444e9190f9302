"""Waits for work whose duration grows with the store: the limit is on the time without progress, not on the total."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

# So one reading that is lost or late does not end the wait.
READINGS_PER_PATIENCE: Final = 4


async def wait_patiently[ResultT](
    work: Awaitable[ResultT], read_progress: Callable[[], Awaitable[object]], patience_seconds: float
) -> ResultT:
    """Return the result of `work`. Cancel it and raise TimeoutError after `patience_seconds` without progress.

    Progress is a new value from `read_progress`, which must not raise. None means that it is not known.
    """
    loop = asyncio.get_running_loop()

    async def extend(limit: asyncio.Timeout) -> None:
        last = None
        while True:
            await asyncio.sleep(patience_seconds / READINGS_PER_PATIENCE)
            progress = await read_progress()
            if progress not in (None, last) and not limit.expired():
                last = progress
                limit.reschedule(loop.time() + patience_seconds)

    async with asyncio.timeout(patience_seconds) as limit:
        extending = loop.create_task(extend(limit))
        try:
            return await work
        finally:
            extending.cancel()
