"""Compares one member's key history with the others', so that a repair does not spread divergence.

Checksums prove that a store is as it was written, not that it is right. So the donor is compared before its snapshot is
taken, and the repaired member before its old store is deleted. This module only compares, and raises no alarm.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from etcdkit.server.membership.leader_view import PeerFetch
from etcdkit.server.membership.peer_requests import PeerHash, PeerHashes
from etcdkit.state.members import Member

# For a store of 8 GB on a busy member. Only members that have just answered are asked.
HASH_SECONDS_MAX: Final = 120.0
# For a peer to reach the revision, or to apply a compaction.
RETRY_SECONDS: Final = 0.5

AskHashes = Callable[[int], Awaitable[list[PeerHash]]]


class StoreVerdict(Enum):
    CONFIRMED = auto()
    UNCONFIRMED = auto()
    DIFFERS = auto()


def judge(origin_id: int, agreements: Mapping[int, bool], *, voter_count: int) -> StoreVerdict:
    """Judge a store by whether each witness has the same hash. A witness is a voter that is no unconfirmed copy.

    A store and its origin count as one. Half of the voters must agree, so that a diverged minority confirms nothing.
    """
    votes = {origin_id: True, **agreements} if origin_id else agreements
    equal = sum(votes.values())
    different = len(votes) - equal
    if different and different >= equal:
        return StoreVerdict.DIFFERS
    return StoreVerdict.CONFIRMED if equal >= 2 and 2 * equal >= voter_count else StoreVerdict.UNCONFIRMED


@dataclass(frozen=True, slots=True)
class _Listed:
    members: Sequence[Member]

    def get_members(self) -> list[Member]:
        return list(self.members)


def hashes_of(members: Sequence[Member], cluster_id: int, fetch: PeerFetch, log: logging.Logger) -> AskHashes:
    listed = _Listed(members)
    return PeerHashes(listed, fetch, own_id=0, cluster_id=cluster_id, timeout_seconds=HASH_SECONDS_MAX, log=log).ask


async def compare(ask: AskHashes, revision: int) -> dict[int, bool]:
    """Return for each comparable member whether its hash equals the first one that `ask` returns."""
    best: dict[int, bool] = {}
    # 0 is each member's own revision. It helps an idle cluster whose newest revision is compacted.
    for asked in (revision, revision, 0):
        subject, *others = await ask(asked)
        first = subject.answer
        agreements = {
            other.member_id: other.answer.hash == first.hash
            for other in others
            if first and other.answer and other.answer.compact_revision == first.compact_revision
            if asked or other.answer.revision == first.revision
        }
        if len(agreements) >= len(best):
            best = agreements
        if sum(best.values()) == len(others):
            break
        await asyncio.sleep(RETRY_SECONDS)
    return best
