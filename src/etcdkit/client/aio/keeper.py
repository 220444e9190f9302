"""Chooses the client that renews, watches and releases something that is held.

That is the program's client, so holding costs no further connection. After a `close` it is the client's spare, which
the program cannot close. All such work runs in a block of the spare, so its connections end with the last holder.
"""

import sys
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import Any

from etcdkit.client.aio.lifecycle import AsyncLifecycle
from etcdkit.client.aio.runtime import AsyncBackground, AsyncFlag, AsyncOutcome, resolve


class AsyncKeeper[AnyClient]:
    """For one holder, from now on. A thin client has neither a lifecycle nor a spare."""

    def __init__(self, client: AnyClient) -> None:
        spare: Any = getattr(client, "_spare", None)
        has_spare = spare is not None
        self.spare: AnyClient = spare if has_spare else client
        self.lifecycle: AsyncLifecycle = spare.owner_lifecycle if has_spare else AsyncLifecycle()
        self.block: AbstractAsyncContextManager[object] = spare if has_spare else nullcontext()
        self._client = client
        self.closings = self.lifecycle.closings

    @property
    def client(self) -> AnyClient:
        """The client for the next request. Use it only in `block`."""
        # At the interpreter's exit, the spare cannot import what its first connection needs.
        return self.spare if self.lifecycle.is_closed_since(self.closings) and not sys.is_finalizing() else self._client

    def background(
        self, work: Callable[[AsyncFlag], AsyncOutcome[object]], name: str, idle_seconds: float = 0.0
    ) -> AsyncBackground:
        """Return background work that runs in `block`. `idle_seconds` is as in `AsyncBackground`."""

        async def run(stopping: AsyncFlag) -> None:
            async with self.block:
                await resolve(work(stopping))

        return AsyncBackground(run, name, idle_seconds)
