"""The default executor of the event loops that etcdkit runs itself. A user's loop keeps its own."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

ResultT = TypeVar("ResultT")


async def with_thread_pool(work: Awaitable[ResultT]) -> ResultT:
    """Give the loop an executor of Python 3.11's default size, and then run `work`.

    From 3.13, Python asks `sched_getaffinity` for the size. If the host refuses that call, no job can start.
    """
    threads = min(32, (os.cpu_count() or 1) + 4)
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(threads))
    return await work
