"""Runs a test's coroutine on the event loop that etcd uses, and waits there for conditions.

def test_something() -> None:
    async def scenario() -> None:
        await until(lambda: server.raft.is_leader)

    run(scenario())
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import uvloop

from tests.support.patience import PATIENCE_SECONDS


def run[Value](scenario: Coroutine[Any, Any, Value]) -> Value:
    """Run a coroutine in a new event loop. Fail if it takes longer than PATIENCE_SECONDS."""

    async def bounded() -> Value:
        async with asyncio.timeout(PATIENCE_SECONDS) as limit:
            value = await scenario
        # The scenario may catch the cancellation, and return as if it had succeeded.
        assert not limit.expired(), "the scenario ended only because its time was up"
        return value

    return uvloop.run(bounded())


async def until(condition: Callable[[], bool]) -> None:
    """Let the event loop turn until `condition` holds."""
    loop = asyncio.get_running_loop()
    give_up = loop.time() + PATIENCE_SECONDS
    while not condition():
        assert loop.time() < give_up, "the condition never became true"
        await asyncio.sleep(0)
