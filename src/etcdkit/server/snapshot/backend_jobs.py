"""Waits for a background job of the backend, which makes progress only when the backend is polled."""

import asyncio
from collections.abc import Callable
from typing import Final

from etcdkit.storage.backend.bucket_store import ServerBackend

# The interval of these polls.
JOB_POLL_SECONDS: Final = 0.005


async def wait_job(backend: ServerBackend, is_done: Callable[[], bool]) -> None:
    """Poll the backend until `is_done` returns true. JobError from it is raised here."""
    loop = asyncio.get_running_loop()
    while not is_done():
        await asyncio.sleep(JOB_POLL_SECONDS)
        backend.poll(loop.time())
