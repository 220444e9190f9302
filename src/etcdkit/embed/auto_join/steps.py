"""The steps of --auto-join: what they need from outside, and how one is repeated until it succeeds."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from math import inf
from typing import Final, Protocol

from etcdkit.base.log import log_warn
from etcdkit.server.bootstrap.join_cluster import RemoteCluster
from etcdkit.state.members import Member

# The pause between attempts grows: each one may cost the cluster a login and a refused entry.
RETRY_SECONDS_FIRST: Final = 0.3
RETRY_SECONDS_MAX: Final = 3.0
RETRY_GROWTH: Final = 1.2
# The same reason for waiting is logged again after this time.
REMIND_SECONDS: Final = 30.0


class ClusterClient(Protocol):
    """etcd's Cluster service at a client URL. All methods raise EtcdError; a change may then still take effect."""

    async def list_members(self, url: str, /) -> RemoteCluster:
        """A linearizable read: it succeeds only if the cluster has a quorum."""

    async def add_learner(self, url: str, peer_urls: Sequence[str], /) -> tuple[int, tuple[Member, ...]]:
        """Return the new member's id, and all members."""

    async def remove(self, url: str, member_id: int, /) -> None: ...

    async def promote(self, url: str, member_id: int, /) -> None: ...


class MustWait(Exception):
    """A step is not possible now. `str()` says why, for the operator."""


async def repeat[ResultT](
    step: Callable[[], Awaitable[ResultT]],
    log: logging.Logger,
    text: str = "auto-join: waiting",
    *,
    pause_seconds_max: float = RETRY_SECONDS_MAX,
    **fields: object,
) -> ResultT:
    """Run `step` until it raises no MustWait; log why it has to wait."""
    clock = asyncio.get_running_loop().time
    told, told_at, pause = "", -inf, min(RETRY_SECONDS_FIRST, pause_seconds_max)
    while True:
        try:
            return await step()
        except MustWait as reason:
            if str(reason) != told or clock() - told_at >= REMIND_SECONDS:
                told, told_at = str(reason), clock()
                log_warn(log, text, reason=told, **fields)
        await asyncio.sleep(pause)
        pause = min(pause * RETRY_GROWTH, pause_seconds_max)
