"""Measures how long a program waits."""

import asyncio
import random
import time
from contextlib import asynccontextmanager

from tests.compare.verdict import NEVER

PAUSE_SECONDS = 1


@asynccontextmanager
async def in_background(*coroutines):
    """Run them until the block ends. If one of them raises, so does the block."""
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(each) for each in coroutines]
        yield
        for task in tasks:
            task.cancel()


async def poll(condition):
    """`until` for a condition that blocks, or is too costly to ask often."""
    while not await asyncio.to_thread(condition):
        await asyncio.sleep(PAUSE_SECONDS)


async def measure_outage(trial, name, attempt):
    """Repeat `attempt` until this is cancelled, and record the longest time without a true result."""
    longest_seconds, succeeded_at = 0, time.monotonic()
    trial.outcome.waits[name] = NEVER  # the report lists waits in the order in which they began
    try:
        # A client sends its calls to the members in turn. If the loops kept one order, the same call would meet the
        # failing member in each round, and that would look like a difference between the servers.
        await asyncio.sleep(random.uniform(0, PAUSE_SECONDS))
        while True:
            if await attempt():
                longest_seconds = max(longest_seconds, time.monotonic() - succeeded_at)
                succeeded_at = time.monotonic()
            await asyncio.sleep(PAUSE_SECONDS)
    finally:
        trial.outcome.waits[name] = max(longest_seconds, time.monotonic() - succeeded_at)


async def measure_wait(trial, name, awaitable):
    """Record how long it takes, or that it does not end within the trial's limit."""
    began_at = time.monotonic()
    try:
        await asyncio.wait_for(awaitable, trial.limit_seconds)
    except TimeoutError:
        trial.outcome.waits[name] = NEVER
    else:
        trial.outcome.waits[name] = time.monotonic() - began_at
