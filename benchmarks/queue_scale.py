"""What a long queue costs an operator, and what idle workers cost a job, on one member of ours.

python -m benchmarks.queue_scale [--jobs 100000] [--workers 200]
"""

import argparse
import asyncio
import time
from collections.abc import Callable
from contextlib import AsyncExitStack
from itertools import islice
from typing import Final

from etcdkit import AsyncClient, AsyncJob, Client
from etcdkit.testing import EtcdServer

TIMEOUT_SECONDS: Final = 120
BULK_JOBS: Final = 100
SINGLE_JOBS: Final = 10
# Longer than any worker waits before it claims a new job, so that all are idle again.
QUIET_SECONDS: Final = 1.0


def time_reads(client: Client, jobs: int) -> None:
    queue = client.queue("long")
    for _ in range(jobs // BULK_JOBS):
        client.txn().then(*(queue.put_operation("x" * 200) for _ in range(BULK_JOBS))).commit()
    queue.put("", id="last")
    reads: dict[str, Callable[[], object]] = {
        "stats()": queue.stats,
        "get(id)": lambda: queue.get("last"),
        "the first 50 of jobs()": lambda: list(islice(queue.jobs("waiting"), 50)),
        "all of jobs()": lambda: list(queue.jobs("waiting")),
    }
    for name, read in reads.items():
        began_at = time.perf_counter()
        read()
        print(f"{name} with {jobs:,} waiting jobs: {time.perf_counter() - began_at:.3f} s")


async def count_entries(endpoint: str, workers: int) -> None:
    """Each worker has a client of its own, so it knows as little of the others as a process would."""

    async def handle(job: AsyncJob) -> None:
        has_run.release()

    has_run, entries = asyncio.Semaphore(0), []
    async with AsyncExitStack() as held:
        for _ in range(workers):
            client = await held.enter_async_context(AsyncClient(endpoint, timeout=TIMEOUT_SECONDS))
            await client.get("connect")
            await held.enter_async_context(client.queue("idle").work(handle))
        await asyncio.sleep(QUIET_SECONDS)
        for _ in range(SINGLE_JOBS):
            before = (await client.maintenance.status()).raft_index
            await client.queue("idle").put("")
            await has_run.acquire()
            await asyncio.sleep(QUIET_SECONDS)
            entries.append((await client.maintenance.status()).raft_index - before)
    print(f"log entries of a job with {workers} idle workers: {sum(entries) / len(entries):.1f}; of each: {entries}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.queue_scale", description=__doc__)
    parser.add_argument("--jobs", type=int, default=100_000)
    parser.add_argument("--workers", type=int, default=200)
    arguments = parser.parse_args()
    with EtcdServer() as server, server.client(timeout=TIMEOUT_SECONDS) as client:
        asyncio.run(count_entries(server.endpoint, arguments.workers))
        time_reads(client, arguments.jobs)


if __name__ == "__main__":
    main()
