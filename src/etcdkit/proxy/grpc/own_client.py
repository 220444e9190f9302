"""The client for the proxy's own calls: its health check, its registration, and the member list."""

import asyncio
import ssl
from collections.abc import Sequence
from functools import partial
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.members import DIAL_SECONDS_MAX

# So long the calls of a replaced client go on. A health check must not fail because a member was added.
DRAIN_SECONDS: Final = 1.0


class OwnClient:
    """Read `current` for each call: new endpoints replace it."""

    def __init__(self, endpoints: Sequence[str], ssl_context: ssl.SSLContext | None) -> None:
        self._make = partial(AsyncRpcClient, dial_timeout=DIAL_SECONDS_MAX, ssl_context=ssl_context)
        self.current = self._make(endpoints)
        self._given = endpoints

    async def list_members(self) -> rpc.MemberListResponse:
        """Ask the current members, or else the given endpoints. Raise EtcdError."""
        try:
            return await self.current.cluster.member_list()
        except EtcdError:
            # All members may have moved since the last answer. A load balancer or a host name still leads to them.
            async with self._make(self._given) as client:
                return await client.cluster.member_list()

    async def set_endpoints(self, endpoints: Sequence[str]) -> None:
        old = self.current
        if set(endpoints) == {each.text for each in old.endpoints}:
            return
        self.current = self._make(endpoints)
        async with old:
            await asyncio.sleep(DRAIN_SECONDS)

    async def close(self) -> None:
        await self.current.close()
