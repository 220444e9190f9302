"""Quorum probe: before a leader gives up its role by choice, it measures how fast the voters write.

A leader keeps its role on disks of any speed, but an election needs two syncs in a row within the election timeout: the
candidate's, and then its voters'. On slower disks, a transfer leaves the cluster without a leader until they recover.

The leader appends empty entries, and times their acknowledgements. That includes the network, and works with upstream
followers, in an idle cluster, and while the leader's own disk is frozen.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from etcdkit.pb.raft_values import Entry
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode

# Two writes of this share of the election timeout leave some time to spare.
ELECTION_SHARE_MAX: Final = 0.4
# A voter is clearly faster if it needs at most this share of the leader's time.
LEADER_SHARE_MAX: Final = 0.5
# A slow disk can be fast once.
ROUNDS: Final = 3
POLL_SECONDS: Final = 0.005


class QuorumProbe:
    """See the top of the file."""

    def __init__(
        self, raft: RaftNode, raft_loop: RaftLoop, *, clock: Callable[[], float], election_timeout_seconds: float
    ) -> None:
        self._raft = raft
        self._raft_loop = raft_loop
        self._clock = clock
        self._write_seconds_max = ELECTION_SHARE_MAX * election_timeout_seconds

    async def find_electable(self, candidates: Sequence[int], *, own_write_seconds: float | None) -> list[int]:
        """Return candidates that belong to a quorum which is fast enough to elect them, in the given order.

        With `own_write_seconds`, the quorum must also be clearly faster than that, and this member does not count.
        """
        voters, limit_seconds = set(self._raft.conf_state.voters), self._write_seconds_max
        quorum = len(voters) // 2 + 1
        if own_write_seconds is not None:
            voters.discard(self._raft.id)
            limit_seconds = min(limit_seconds, LEADER_SHARE_MAX * own_write_seconds)
        electable = list(candidates)
        for _ in range(ROUNDS):
            if len(voters) < quorum or not electable:
                return []
            electable = await self._probe(electable, voters, quorum, limit_seconds)
        return electable

    async def _probe(self, candidates: list[int], voters: set[int], quorum: int, limit_seconds: float) -> list[int]:
        raft = self._raft
        if not (raft.is_leader and raft.accepts_proposals):
            return []
        # Not through the raft loop, whose proposals wait for this member's disk.
        raft.propose([Entry()])
        self._raft_loop.schedule()
        term, index, deadline = raft.term, raft.appended_index, self._clock() + limit_seconds
        while True:
            await asyncio.sleep(min(POLL_SECONDS, limit_seconds / 4))
            if self._clock() > deadline or raft.term != term:
                return []
            written = {member_id for member_id, progress in raft.status().progress.items() if progress.match >= index}
            electable = [candidate for candidate in candidates if candidate in written]
            if electable and len(written & voters) >= quorum:
                return electable
