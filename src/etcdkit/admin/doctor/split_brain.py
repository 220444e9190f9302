"""Finds endpoints that are separate clusters, even if all their IDs, names and URLs are equal.

IDs are computed from flags, so members that were restored alone share them. But one cluster has one log:

    commit at a, read its index > commit at b, read its index > ... > commit at a, read its index

In one cluster each index is higher than all before it. Separate logs cannot keep that up for a whole round, unless
their clients happen to write in step with it. The commit is a request for the alarms, which changes nothing.
"""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import combinations

from etcdkit.base.display.quorum_advice import OTHER_CLUSTER_IDS
from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.pb import rpc_pb2 as rpc


@dataclass(frozen=True, slots=True, kw_only=True)
class LogReading:
    endpoint: str
    cluster_id: int
    member_id: int
    commit_index: int
    has_committed: bool  # this member has applied a new entry since the reading before


async def read_logs(clients: Mapping[str, AsyncRpcClient], seconds: float) -> AsyncIterator[LogReading]:
    """Make one round of the endpoints that answer within `seconds`. `clients` has one client for each endpoint."""
    found = await asyncio.gather(*(_read_status(client, seconds) for client in clients.values()))
    can_commit = {
        endpoint: bool(status.leader) and not status.isLearner
        for endpoint, status in zip(clients, found, strict=True)
        if status is not None
    }
    # The last reading closes the round, and proves most if it follows a commit.
    endpoints = sorted(can_commit, key=lambda endpoint: not can_commit[endpoint])
    for endpoint in endpoints + endpoints[:1]:
        committed_at = await _commit(clients[endpoint]) if can_commit[endpoint] else None
        if (status := await _read_status(clients[endpoint], seconds)) is not None:
            yield LogReading(
                endpoint=endpoint,
                cluster_id=status.header.cluster_id,
                member_id=status.header.member_id,
                commit_index=status.raftIndex,
                has_committed=committed_at == status.header.member_id,  # a proxy may pass them to different members
            )


def describe_split(readings: Sequence[LogReading]) -> str:
    """Return why these are not the readings of one cluster; empty if nothing shows that."""
    for earlier, later in combinations(readings, 2):
        both = f"{earlier.endpoint} and {later.endpoint}"
        if earlier.cluster_id != later.cluster_id:
            return f"{both} {OTHER_CLUSTER_IDS}"
        if earlier.member_id == later.member_id:
            if later.commit_index < earlier.commit_index + later.has_committed:
                return f"{both} answer as one member, {format_id(later.member_id)}, but have separate logs"
        elif later.has_committed and later.commit_index <= earlier.commit_index:
            return f"{both} have one cluster ID, but separate logs"
    return ""


async def _read_status(client: AsyncRpcClient, seconds: float) -> rpc.StatusResponse | None:
    with suppress(EtcdError, TimeoutError):
        async with asyncio.timeout(seconds):
            return await client.maintenance.status()
    return None


async def _commit(client: AsyncRpcClient) -> int | None:
    """Return the ID of the member that has applied a new entry."""
    with suppress(EtcdError):
        return (await client.maintenance.alarms()).header.member_id
    return None
