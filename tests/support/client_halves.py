"""One test for both clients: it is a coroutine function, and these helpers await only what can be awaited.

With the synchronous client each call blocks the test's event loop, so what runs beside it runs in a thread.
"""

import asyncio
import functools
import inspect
from contextlib import asynccontextmanager

import pytest

from etcdkit import AsyncClient, Client, LeaseLost
from tests.support.patience import until

HALVES = {"sync": Client, "async": AsyncClient}


def in_loop(test):
    """Run a coroutine function as a test, and close its `client` in that loop."""

    async def scenario(**fixtures):
        try:
            await test(**fixtures)
        finally:
            await done(fixtures["client"].close())

    @functools.wraps(test)
    def run(**fixtures):
        asyncio.run(scenario(**fixtures))

    return run


async def done(outcome):
    return await outcome if inspect.isawaitable(outcome) else outcome


async def enter(thing):
    return await thing.__aenter__() if hasattr(thing, "__aenter__") else thing.__enter__()


async def leave(thing, error=None):
    details = (error and type(error), error, None)
    await done(thing.__aexit__(*details) if hasattr(thing, "__aexit__") else thing.__exit__(*details))


@asynccontextmanager
async def block(thing):
    entered = await enter(thing)
    try:
        yield entered
    except BaseException as error:
        await leave(thing, error)
        raise
    await leave(thing)


@asynccontextmanager
async def lost_block(hold):
    """A block that loses its lock, so that its end raises."""
    entered = await enter(hold)
    try:
        yield entered
    except BaseException as error:
        await leave(hold, error)
        raise
    with pytest.raises(LeaseLost, match="lost before its block ended"):
        await leave(hold)


async def listed(found):
    return [each async for each in found] if hasattr(found, "__aiter__") else list(found)


def in_thread(coroutine):
    """Start it in another thread, with an event loop of its own; return a future."""
    return asyncio.get_running_loop().run_in_executor(None, asyncio.run, coroutine)


def beside(client, coroutine):
    """Start it in a task, or for the synchronous client in a thread; return a future."""
    return asyncio.create_task(coroutine) if isinstance(client, AsyncClient) else in_thread(coroutine)


async def until_count(client, prefix, count):
    async def has_count():
        return await done(client.count(prefix)) == count

    await until(has_count)
