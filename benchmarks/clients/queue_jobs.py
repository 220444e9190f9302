"""Puts empty jobs into a queue, and lets asyncio processes work them off. The library must be installed.

    python queue_jobs.py etcdkit|procrastinate HOST:PORT JOBS FINISHED_JOBS

Prints lines of seconds, and seconds of the clients' CPU: for the puts, then for each of CREWS on the new queue, and
again after FINISHED_JOBS. Those are written in bulk, and leave the keys or rows that worked jobs leave.
"""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Final

WARM_UP_DIVISOR: Final = 10
# The number of processes, and of jobs at a time in each.
CREWS: Final = ((1, 1), (1, 8), (8, 1))
# With three keys each, they fit into one transaction.
BULK_JOBS: Final = 40


async def handle(*job: object) -> None:
    os.write(sys.stdout.fileno(), b".")


async def read_order() -> None:
    await asyncio.to_thread(sys.stdin.readline)


class Ours:
    @asynccontextmanager
    async def open(self, address: str, concurrency: int) -> AsyncIterator[None]:
        from etcdkit import AsyncClient

        async with AsyncClient(address, timeout=60) as self.client:
            self.queue = self.client.queue("jobs")
            await self.client.get("connect")
            yield

    async def prepare(self) -> None:
        pass

    async def put(self) -> None:
        await self.queue.put("")

    async def work(self, concurrency: int) -> None:
        async with self.queue.work(handle, concurrency=concurrency):
            await read_order()

    async def count(self) -> int:
        return await self.queue.count()

    async def add_finished(self, jobs: int) -> None:
        from etcdkit import delete, put

        revision = await self.client.put("revision", "")
        for _ in range(jobs // BULK_JOBS):
            names = [f"{revision:019}-{os.urandom(12).hex()}" for _ in range(BULK_JOBS)]
            keys = [key for name in names for key in (f"jobs/{name}", f"jobs/{name}/1", f"taken/{name}")]
            await self.client.txn().then(*(put(f"jobs/{key}", "") for key in keys)).commit()
            ends = (delete(prefix=f"jobs/{folder}/{revision:019}") for folder in ("jobs", "taken"))
            revision = (await self.client.txn().then(*ends).commit()).revision


class Procrastinate:
    @asynccontextmanager
    async def open(self, address: str, concurrency: int) -> AsyncIterator[None]:
        from procrastinate import App, PsycopgConnector

        # A connection for each job that runs, and one to fetch the next.
        connector = PsycopgConnector(conninfo=f"postgresql://postgres@{address}/postgres", min_size=concurrency + 1)
        self.app = App(connector=connector)
        self.task = self.app.task(name="empty")(handle)
        async with self.app.open_async():
            yield

    async def prepare(self) -> None:
        await self.app.schema_manager.apply_schema_async()

    async def put(self) -> None:
        await self.task.defer_async()

    async def work(self, concurrency: int) -> None:
        await self.app.run_worker_async(concurrency=concurrency, wait=False)
        await read_order()

    async def count(self) -> int:
        query = "SELECT count(*) FROM procrastinate_jobs WHERE status <> 'succeeded'"
        return int((await self.app.connector.execute_query_one_async(query))["count"])

    async def add_finished(self, jobs: int) -> None:
        for query in (
            "INSERT INTO procrastinate_jobs (queue_name, task_name) "
            f"SELECT 'default', 'empty' FROM generate_series(1, {jobs})",
            "UPDATE procrastinate_jobs SET status = 'doing' WHERE status = 'todo'",
            "UPDATE procrastinate_jobs SET status = 'succeeded' WHERE status = 'doing'",
            "ANALYZE",  # autovacuum would have run while so many jobs were done
        ):
            await self.app.connector.execute_query_async(query)


LIBRARIES: Final[dict[str, Any]] = {"etcdkit": Ours, "procrastinate": Procrastinate}


async def serve(library: str, address: str, concurrency: int) -> None:
    """A worker's process. It begins and ends at a line of input, prints a dot for each job, and then its CPU time."""
    queue = LIBRARIES[library]()
    async with queue.open(address, concurrency):
        print(flush=True)
        await read_order()
        began_at = time.process_time()
        await queue.work(concurrency)
        os.write(sys.stderr.fileno(), b"\n%f" % (time.process_time() - began_at))


def run_crew(library: str, address: str, jobs: int, processes: int, concurrency: int) -> tuple[float, float]:
    """Return the time until the last job has run, and the CPU time of all processes."""
    reading, writing = os.pipe()
    command = [sys.executable, __file__, library, address, str(concurrency)]
    crew = [
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=writing, stderr=subprocess.PIPE)
        for _ in range(processes)
    ]
    os.close(writing)
    with open(reading, "rb") as output:
        output.read(processes)
        began_at = time.perf_counter()
        for process in crew:
            assert process.stdin is not None
            os.write(process.stdin.fileno(), b"\n")
        done = len(output.read(jobs))
        seconds = time.perf_counter() - began_at
        reports = [process.communicate()[1].decode() for process in crew]
        done += len(output.read())
    assert done == jobs, f"{done} of {jobs} jobs were done: {reports}"
    return seconds, sum(float(report.rpartition("\n")[2]) for report in reports)


async def measure(library: str, address: str, jobs: int, finished_jobs: int) -> list[tuple[float, float]]:
    async def put_and_work(count: int, crew: tuple[int, int]) -> tuple[float, float]:
        began_at, cpu_at = time.perf_counter(), time.process_time()
        for _ in range(count):
            await queue.put()
        puts.append((time.perf_counter() - began_at, time.process_time() - cpu_at))
        times = await asyncio.to_thread(run_crew, library, address, count, *crew)
        assert await queue.count() == 0
        return times

    queue, puts = LIBRARIES[library](), list[tuple[float, float]]()
    async with queue.open(address, 1):
        await queue.prepare()
        await put_and_work(jobs // WARM_UP_DIVISOR, CREWS[0])
        new = [await put_and_work(jobs, crew) for crew in CREWS]
        await queue.add_finished(finished_jobs)
        return [puts[1], *new, *[await put_and_work(jobs, crew) for crew in CREWS]]


if __name__ == "__main__":
    if len(sys.argv) == 4:
        asyncio.run(serve(sys.argv[1], sys.argv[2], int(sys.argv[3])))
    else:
        for seconds, cpu_seconds in asyncio.run(measure(sys.argv[1], sys.argv[2], *map(int, sys.argv[3:]))):
            print(seconds, cpu_seconds)
