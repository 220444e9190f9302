"""The endings of `test_client_endings`, with several callers on one client. Only those that were ended see an error.

In each round, callers run operations in blocks of their own, and some of these are cancelled. In every second round,
`close` is called, too. The seed chooses the operations and the delays.
"""

import asyncio
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from etcdkit import AsyncClient
from tests.e2e.client.callers import Threads, run_rounds
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)


class Tasks:
    half = AsyncClient
    run = staticmethod(asyncio.run)
    sleep = staticmethod(asyncio.sleep)
    gather = staticmethod(asyncio.gather)

    async def cancel(self, operation, client, random):
        with suppress(TimeoutError):
            await asyncio.wait_for(operation(client), random.uniform(0, 0.02))


@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore:(?s).*KeyboardInterrupt")
@pytest.mark.parametrize("runtime", [Tasks, Threads])
def test_only_a_caller_that_was_ended_sees_an_error(server, judge, runtime):
    runtime().run(run_rounds(runtime(), server.endpoint))


def test_only_a_greenlet_that_was_ended_sees_an_error(server, judge):
    program = f"""
import gevent.monkey; gevent.monkey.patch_all()
from tests.e2e.client.callers import Greenlets, run_rounds
Greenlets().run(run_rounds(Greenlets(), {server.endpoint!r}))
"""
    subprocess.run([sys.executable, "-c", program], cwd=Path(__file__).parents[3], check=True, timeout=PATIENCE_SECONDS)
