"""Puts empty jobs into a queue, and works them off, in one asyncio process. The library must be installed.

    python queue_jobs.py etcdkit|procrastinate HOST:PORT JOBS

Prints three lines of seconds, and seconds of CPU: for the puts, for one job at a time, and for eight at a time.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any, Final

WARM_UP_DIVISOR: Final = 10
# A function that puts a job, and one that works off so many jobs, with so many at a time.
Queue = tuple[Callable[[], Awaitable[Any]], Callable[[int, int], Awaitable[Any]]]


@asynccontextmanager
async def open_ours(address: str, finished: list[None]) -> AsyncIterator[Queue]:
    from etcdkit import AsyncClient

    async def take(jobs: int) -> None:
        for _ in range(jobs):
            async with queue.take():
                finished.append(None)

    async with AsyncClient(address) as client:
        queue = client.queue("jobs")
        yield lambda: queue.put(""), lambda jobs, tasks: asyncio.gather(*(take(jobs // tasks) for _ in range(tasks)))
        assert await queue.count() == 0


@asynccontextmanager
async def open_procrastinate(address: str, finished: list[None]) -> AsyncIterator[Queue]:
    from procrastinate import App, PsycopgConnector

    async def empty() -> None:
        finished.append(None)

    # A connection for each job that runs, and one to fetch the next.
    app = App(connector=PsycopgConnector(conninfo=f"postgresql://postgres@{address}/postgres", min_size=9))
    task = app.task(name="empty")(empty)
    async with app.open_async():
        await app.schema_manager.apply_schema_async()
        yield task.defer_async, lambda jobs, tasks: app.run_worker_async(concurrency=tasks, wait=False)


async def measure(library: str, address: str, jobs: int) -> list[tuple[float, float]]:
    finished: list[None] = []
    times = []
    async with (open_ours if library == "etcdkit" else open_procrastinate)(address, finished) as (put, work):
        for count, tasks in ((jobs // WARM_UP_DIVISOR, 1), (jobs, 1), (jobs, 8)):
            began = time.perf_counter(), time.process_time()
            for _ in range(count):
                await put()
            filled = time.perf_counter(), time.process_time()
            await work(count, tasks)
            times.append((filled[0] - began[0], filled[1] - began[1]))
            times.append((time.perf_counter() - filled[0], time.process_time() - filled[1]))
            assert len(finished) == count, f"{len(finished)} of {count} jobs were done"
            finished.clear()
    return [times[2], times[3], times[5]]


if __name__ == "__main__":
    for seconds, cpu_seconds in asyncio.run(measure(sys.argv[1], sys.argv[2], int(sys.argv[3]))):
        print(seconds, cpu_seconds)
