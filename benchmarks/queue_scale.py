"""What a long queue costs an operator, and what idle workers cost a job, on one member of ours.

python -m benchmarks.queue_scale [--jobs 100000] [--workers 200]
"""

import argparse
import asyncio
import json
import time
from base64 import b64encode
from collections.abc import Callable
from contextlib import AsyncExitStack
from itertools import islice
from typing import Final
from urllib.request import Request, urlopen

from benchmarks.values import fixed_value
from etcdkit import AsyncClient, AsyncJob, Client
from etcdkit.testing import EtcdServer

TIMEOUT_SECONDS: Final = 120
BULK_JOBS: Final = 100
SINGLE_JOBS: Final = 10
JOB_VALUE: Final = fixed_value(200)
# Longer than any worker waits before it claims a new job, so that all are idle again.
QUIET_SECONDS: Final = 1.0


def ask_dashboard(endpoint: str, operation: str, **fields: str) -> bytes:
    """Send a request as the dashboard's page does."""
    url, headers = f"http://{endpoint}/dashboard/api/{operation}", {"X-Etcd-Dashboard": "1"}
    with urlopen(Request(url, json.dumps(fields).encode(), headers), timeout=TIMEOUT_SECONDS) as response:
        return bytes(response.read())


def time_reads(client: Client, endpoint: str, jobs: int) -> None:
    queue, field = client.queue("long"), b64encode(b"long").decode()
    for _ in range(jobs // BULK_JOBS):
        client.txn().then(*(queue.put_operation(JOB_VALUE) for _ in range(BULK_JOBS))).commit()
    queue.put("", id="last")
    reads: dict[str, Callable[[], object]] = {
        "stats()": queue.stats,
        "get(id)": lambda: queue.get("last"),
        "the first 50 of jobs()": lambda: list(islice(queue.jobs("waiting"), 50)),
        "all of jobs()": lambda: list(queue.jobs("waiting")),
        "the dashboard's list of queues": lambda: ask_dashboard(endpoint, "queues"),
        "the dashboard's counts": lambda: ask_dashboard(endpoint, "queue", queue=field),
        "the dashboard's first page of jobs": lambda: ask_dashboard(endpoint, "jobs", queue=field, state="waiting"),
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
        time_reads(client, server.endpoint, arguments.jobs)


if __name__ == "__main__":
    main()
