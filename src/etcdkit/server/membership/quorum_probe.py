"""Quorum probe: before a leader gives up its role by choice, it measures how fast the voters write.

A leader keeps its role on disks of any speed, but an election needs two syncs in a row: the candidate's, and then its
voters'. So a leader that still works hands over only if both fit into the election timeout. A leader with a frozen disk
also accepts a slow election, once the freeze has lasted much longer than the voters' writes.

The leader appends empty entries, and times their acknowledgements. That includes the network, and works with upstream
followers, in an idle cluster, and while the leader's own disk is frozen.

    reason for the transfer   who must acknowledge          within
    --avoid-leadership        a quorum                      40 % of the election timeout
    --slow-disk-handover      a quorum without the leader   the same, and half of the leader's write latency
    a frozen disk             a quorum without the leader   half of the time since it froze, and 8 election timeouts

Otherwise the leader logs `keeping the leadership`. A frozen leader also stays if the network is so slow that a
successor would step down again.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.pb.raft_values import Entry
from etcdkit.server.consensus.election_clock import SLOWDOWN_MAX
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode

# Two writes of this share of the election timeout leave some time to spare.
ELECTION_SHARE_MAX: Final = 0.4
# A new leader steps down unless a quorum responds within the election timeout.
ROUND_TRIP_SHARE_MAX: Final = 0.8
# A voter is clearly faster if it needs at most this share of the leader's time.
LEADER_SHARE_MAX: Final = 0.5
# A slow disk can be fast once.
ROUNDS: Final = 3
POLL_SECONDS: Final = 0.005


class QuorumProbe:
    """See the top of the file."""

    def __init__(
        self,
        raft: RaftNode,
        raft_loop: RaftLoop,
        *,
        clock: Callable[[], float],
        election_timeout_seconds: float,
        frozen_seconds: Callable[[], float],
        wait_quorum: Callable[[], Awaitable[object]],
    ) -> None:
        self._raft = raft
        self._raft_loop = raft_loop
        self._clock = clock
        self._write_seconds_max = ELECTION_SHARE_MAX * election_timeout_seconds
        self._slow_write_seconds_max = SLOWDOWN_MAX * election_timeout_seconds
        self._round_trip_seconds_max = ROUND_TRIP_SHARE_MAX * election_timeout_seconds
        self._frozen_seconds = frozen_seconds
        self._wait_quorum = wait_quorum
        self.write_seconds = 0.0  # of the slowest round in the last probe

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
        self.write_seconds = 0.0
        for _ in range(ROUNDS):
            if len(voters) < quorum or not electable:
                return []
            electable = await self._probe(electable, voters, quorum, limit_seconds)
        is_slow = self.write_seconds > self._round_trip_seconds_max
        if electable and is_slow and not await self._are_links_fast():
            return []
        return electable

    async def _are_links_fast(self) -> bool:
        """Tell slow disks from slow links: a ReadIndex round needs no disk."""
        try:
            async with asyncio.timeout(self._round_trip_seconds_max):
                await self._wait_quorum()
        except EtcdError, TimeoutError:
            return False
        return True

    async def _probe(self, candidates: list[int], voters: set[int], quorum: int, limit_seconds: float) -> list[int]:
        raft = self._raft
        if not (raft.is_leader and raft.accepts_proposals):
            return []
        # Not through the raft loop, whose proposals wait for this member's disk.
        raft.propose([Entry()])
        self._raft_loop.schedule()
        term, index, began = raft.term, raft.appended_index, self._clock()
        while True:
            await asyncio.sleep(min(POLL_SECONDS, limit_seconds / 4))
            seconds = self._clock() - began
            frozen_limit_seconds = min(LEADER_SHARE_MAX * self._frozen_seconds(), self._slow_write_seconds_max)
            if seconds > max(limit_seconds, frozen_limit_seconds) or raft.term != term:
                return []
            written = {member_id for member_id, progress in raft.status().progress.items() if progress.match >= index}
            electable = [candidate for candidate in candidates if candidate in written]
            if electable and len(written & voters) >= quorum:
                self.write_seconds = max(self.write_seconds, seconds)
                return electable
