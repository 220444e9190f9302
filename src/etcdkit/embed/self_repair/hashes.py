"""Compares one member's key history with the others', so that a repair does not spread divergence.

Checksums prove that a store is as it was written, not that it is right. So the donor is compared before its snapshot is
taken, and the repaired member before its old store is deleted. This module only compares, and raises no alarm.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final

from etcdkit.server.membership.leader_view import PeerFetch
from etcdkit.server.membership.peer_requests import PeerHash, PeerHashes
from etcdkit.state.members import Member

# For a store of 8 GB on a busy member. Only members that have just answered are asked.
HASH_SECONDS_MAX: Final = 120.0
# For a peer to reach the revision, or to apply a compaction.
RETRY_SECONDS: Final = 0.5

AskHashes = Callable[[int], Awaitable[list[PeerHash]]]


@dataclass(frozen=True, slots=True)
class Comparison:
    """How many other members have the same hash, and how many have another."""

    equal: int = 0
    different: int = 0


@dataclass(frozen=True, slots=True)
class _Listed:
    members: Sequence[Member]

    def get_members(self) -> list[Member]:
        return list(self.members)


def hashes_of(members: Sequence[Member], cluster_id: int, fetch: PeerFetch, log: logging.Logger) -> AskHashes:
    listed = _Listed(members)
    return PeerHashes(listed, fetch, own_id=0, cluster_id=cluster_id, timeout_seconds=HASH_SECONDS_MAX, log=log).ask


async def compare(ask: AskHashes, revision: int) -> Comparison:
    """Compare the first hash that `ask` returns with the others."""
    best = Comparison()
    # 0 is each member's own revision. It helps an idle cluster whose newest revision is compacted.
    for asked in (revision, revision, 0):
        first, *others = [each.answer for each in await ask(asked)]
        agreements = [
            other.hash == first.hash
            for other in others
            if first and other and other.compact_revision == first.compact_revision
            if asked or other.revision == first.revision
        ]
        if len(agreements) >= best.equal + best.different:
            best = Comparison(agreements.count(True), agreements.count(False))
        if best.equal == len(others):
            break
        await asyncio.sleep(RETRY_SECONDS)
    return best
