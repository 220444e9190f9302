"""The client for the proxy's own calls: its health check, its registration, and the member list."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Sequence
from functools import partial
from typing import Final

from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.proxy.grpc.members import DIAL_SECONDS_MAX

# So long the calls of a replaced client go on. A health check must not fail because a member was added.
DRAIN_SECONDS: Final = 1.0


class OwnClient:
    """Read `current` for each call: new endpoints replace it."""

    def __init__(self, endpoints: Sequence[str], ssl_context: ssl.SSLContext | None) -> None:
        self._make = partial(AsyncRpcClient, dial_timeout=DIAL_SECONDS_MAX, ssl_context=ssl_context)
        self.current = self._make(endpoints)

    async def set_endpoints(self, endpoints: Sequence[str]) -> None:
        old = self.current
        if set(endpoints) == {each.text for each in old.endpoints}:
            return
        self.current = self._make(endpoints)
        async with old:
            await asyncio.sleep(DRAIN_SECONDS)

    async def close(self) -> None:
        await self.current.close()
