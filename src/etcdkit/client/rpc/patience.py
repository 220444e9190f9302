"""Repeats a request that a member's limits have refused, for tools whose work may take long."""

import asyncio
from collections.abc import Awaitable, Callable
from time import monotonic

from etcdkit.base.errors import EtcdError
from etcdkit.client.core.attempts import ONCE, Attempts


async def wait_admitted[Result](send: Callable[[], Awaitable[Result]], seconds: float) -> Result:
    """Return the answer of `send`. Raise its errors; "too many requests" only after `seconds`."""
    attempts = Attempts(ONCE, 1, None, can_log_in=False)
    attempts.wait_for_limits(seconds, monotonic())
    while True:
        try:
            return await send()
        except EtcdError as error:
            pause = attempts.after(error, monotonic())
            if isinstance(pause, EtcdError):
                raise
        await asyncio.sleep(pause)
