"""The calls of `etcdctl dashboard`: one client for the cluster, and one for each member that is asked alone.

A member is reached at the endpoint that was given for it; otherwise, at the address that it advertises.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import TYPE_CHECKING, Final

from google.protobuf.message import Message

from etcdkit.admin.member_metrics import NoMetrics, fetch_metrics
from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import USE_DEFAULT
from etcdkit.client.rpc.method import Answer, Method
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.cli.etcdctl.session import Session
    from etcdkit.client.rpc.aio import AsyncRpcClient

LOOK_SECONDS_MAX: Final = 2.0


class Forwarder:
    """Implements `api.dashboard.calls.Calls` with the settings of an etcdctl session."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._cluster = session.make_async_client(is_quiet=True)
        self._members: dict[int, AsyncRpcClient] = {}
        self._given: dict[int, str] | None = None  # The endpoints by the ids of their members; None: not asked yet.
        self._looking = asyncio.Lock()

    @property
    def is_one_member(self) -> bool:
        return len(self._session.endpoints) == 1

    async def call(self, target: Method[Answer], request: Message, at: rpc.Member | None = None) -> Answer:
        client = await self._client_of(at)
        # It takes as long as the member's data are large.
        timeout = None if target is method.MAINTENANCE_DEFRAGMENT else USE_DEFAULT
        return await client.call(target, request, timeout)

    async def stream(self, path: bytes, request: Message, at: rpc.Member | None = None) -> AsyncGenerator[bytes, None]:
        client = await self._client_of(at)
        async with aclosing(client.read_stream(path, request)) as messages:
            async for message in messages:
                yield message

    async def read_metrics(self, member: rpc.Member) -> str:
        address, context = await self._address_of(member), self._session.ssl_context()
        try:
            answer = await asyncio.to_thread(fetch_metrics, address, context, seconds=LOOK_SECONDS_MAX)
        except NoMetrics:
            return ""
        return answer.body.decode(errors="replace")

    async def close(self) -> None:
        """Close all connections."""
        for client in (self._cluster, *self._members.values()):
            await client.close()

    async def _client_of(self, member: rpc.Member | None) -> AsyncRpcClient:
        if member is None:
            return self._cluster
        if member.ID not in self._members:
            address = await self._address_of(member)
            if not address:
                raise EtcdError("the member has not started yet", UNAVAILABLE)
            self._members[member.ID] = self._session.make_async_client([address], is_quiet=True)
        return self._members[member.ID]

    async def _address_of(self, member: rpc.Member) -> str:
        async with self._looking:
            if self._given is None:
                found = await asyncio.gather(*(self._look(endpoint) for endpoint in self._session.endpoints))
                self._given = {member_id: endpoint for member_id, endpoint in found if member_id}
        return self._given.get(member.ID) or (member.clientURLs[0] if member.clientURLs else "")

    async def _look(self, endpoint: str) -> tuple[int, str]:
        """Return which member answers at an endpoint; 0: none."""
        client = self._session.make_async_client([endpoint], is_quiet=True)
        try:
            async with asyncio.timeout(LOOK_SECONDS_MAX):
                status = await client.call(method.MAINTENANCE_STATUS, rpc.StatusRequest())
            return status.header.member_id, endpoint
        except (EtcdError, TimeoutError):
            return 0, endpoint
        finally:
            await client.close()
