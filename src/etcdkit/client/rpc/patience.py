"""Repeats a request that a member's limits have refused, for tools whose work may take long."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from time import monotonic
from typing import TypeVar

from etcdkit.base.errors import EtcdError
from etcdkit.client.core.attempts import LIMITED_PAUSE_SECONDS
from etcdkit.client.core.failure import Failure, classify

Result = TypeVar("Result")


async def wait_admitted(send: Callable[[], Awaitable[Result]], seconds: float) -> Result:
    """Return the answer of `send`. Raise its errors; "too many requests" only after `seconds`."""
    deadline = monotonic() + seconds
    while True:
        try:
            return await send()
        except EtcdError as error:
            if classify(error) is not Failure.RATE_LIMITED or monotonic() >= deadline:
                raise
        await asyncio.sleep(LIMITED_PAUSE_SECONDS)
