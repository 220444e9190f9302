"""Leader placement: a leader hands over if it has --avoid-leadership, or if its disk is slow.

    rank 0   fit to lead; also each member that has no rank to tell, such as Go's etcd
         1   avoids leadership
         2   slow disk
         3   both

The leader asks the up-to-date voters for their ranks (GET /leadership on the peer port), and hands over only to a lower
one. So the lead cannot go round in circles while the ranks stay. Against ranks that change:

  * A member tells others of a slow disk at once, but acts on it only after some seconds. Disks that become slow
    together cause no transfer.
  * A member that gave up the lead for its disk tells of a slow disk for a time that doubles with each such transfer:
    its disk may be slow only under a leader's load.
  * The pause between transfers doubles, too: while one is under way, the leader drops proposals.
"""

from __future__ import annotations

import asyncio
from math import inf
from typing import Final, Protocol

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.raft.progress import REPLICATE
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.environment import Environment
from etcdkit.server.membership.leader_transfer import LeaderTransfer
from etcdkit.server.settings import ServerSettings
from etcdkit.state.members import ClusterMembership, Member

RANK_PATH: Final = "/leadership"
AVOIDS: Final = 1
SLOW: Final = 2

LOOK_SECONDS: Final = 1.0
ASK_SECONDS_MAX: Final = 2.0
# So many looks in a row must find the disk slow. Single stalls are common, and a transfer costs more.
SLOW_LOOKS: Final = 5
HOLD_SECONDS_FIRST: Final = 60.0
HOLD_SECONDS_MAX: Final = 3600.0
PAUSE_SECONDS_FIRST: Final = 2.0
PAUSE_SECONDS_MAX: Final = 64.0
# After so long without a transfer, the pause is short again.
QUIET_SECONDS: Final = 300.0


class WalWrites(Protocol):
    """The write queue: its finished writes since the start, and whether one is in progress."""

    written_count: int
    written_seconds: float
    is_writing: bool


class DiskPace:
    """Counts the looks in a row at which the WAL's disk was slow. A look at an idle disk does not count."""

    def __init__(self, writes: WalWrites, limit_seconds: float) -> None:
        self._writes = writes
        self._limit_seconds = limit_seconds
        self._count, self._seconds = 0, 0.0
        self._stuck_since: float | None = None  # the first look that found the write which is still in progress
        self.slow_looks = 0

    def look(self, now: float) -> None:
        writes = self._writes
        count, seconds = writes.written_count - self._count, writes.written_seconds - self._seconds
        self._count, self._seconds = writes.written_count, writes.written_seconds
        if count:
            self.slow_looks = self.slow_looks + 1 if seconds / count > self._limit_seconds else 0
        if count or not writes.is_writing or self._stuck_since is None:
            self._stuck_since = now if writes.is_writing else None
        elif now - self._stuck_since > self._limit_seconds:
            self.slow_looks += 1


class LeaderPlacement:
    """See the top of the file."""

    def __init__(
        self,
        environment: Environment,
        settings: ServerSettings,
        membership: ClusterMembership,
        *,
        raft: RaftNode,
        writes: WalWrites,
        transfer: LeaderTransfer,
    ) -> None:
        self._clock, self._fetch = environment.loop.time, environment.fetch
        self._log = environment.log
        self._settings = settings
        self._membership = membership
        self._raft = raft
        self._transfer = transfer
        self._disk = DiskPace(writes, settings.slow_disk_handover_seconds or inf)
        self._held_until = self._transferred_at = -inf
        self._hold_seconds = HOLD_SECONDS_FIRST
        self._pause_seconds = 0.0
        self._stays_in_term = 0  # the last term for which the log says that no voter is better

    @property
    def is_enabled(self) -> bool:
        return self._settings.avoid_leadership or self._settings.slow_disk_handover_seconds > 0

    @property
    def told_rank(self) -> int:
        """The rank for other members. Invariant: not below the one on which this member acts."""
        return self._rank(is_slow=self._disk.slow_looks > 0 or self._clock() < self._held_until)

    def _rank(self, *, is_slow: bool) -> int:
        return AVOIDS * self._settings.avoid_leadership + SLOW * is_slow

    async def run(self) -> None:
        while True:
            await asyncio.sleep(LOOK_SECONDS)
            self._disk.look(self._clock())
            rank = self._rank(is_slow=self._disk.slow_looks >= SLOW_LOOKS)
            if rank and self._raft.is_leader and self._clock() >= self._transferred_at + self._pause_seconds:
                await self._try_hand_over(rank)

    async def _try_hand_over(self, rank: int) -> None:
        term, reason = self._raft.term, "slow disk" if rank >= SLOW else "--avoid-leadership"
        successor = await self._find_successor(rank)
        if not self._raft.is_leader or self._raft.term != term:
            return
        if successor is None:
            if self._stays_in_term != term:
                self._stays_in_term = term
                log_info(self._log, "keeping the leadership; no up-to-date voter is fitter to lead", reason=reason)
            return
        log_info(self._log, "handing over the leadership", reason=reason, transferee_member_id=format_id(successor))
        self._note_transfer(is_slow=rank >= SLOW)
        try:
            await self._transfer.move_leader(successor)
        except EtcdError as error:
            log_warn(self._log, "leadership transfer failed", error=error.text)

    def _note_transfer(self, *, is_slow: bool) -> None:
        now = self._clock()
        is_quiet = now - self._transferred_at > QUIET_SECONDS
        self._pause_seconds = PAUSE_SECONDS_FIRST if is_quiet else min(2 * self._pause_seconds, PAUSE_SECONDS_MAX)
        self._transferred_at = now
        if is_slow:
            self._held_until = now + self._hold_seconds
            self._hold_seconds = min(2 * self._hold_seconds, HOLD_SECONDS_MAX)

    async def _find_successor(self, rank: int) -> int | None:
        """Return the up-to-date voter with the lowest rank below `rank`, and among those the longest log."""
        committed = self._raft.committed_index
        members = self._membership.get_members()
        voters = [each for each in members if each.id != self._raft.id and not each.is_learner and each.client_urls]
        await asyncio.sleep(self._settings.tick_seconds)  # under load, a healthy voter is always a little behind
        voters = [voter for voter in voters if self._has_log(voter.id, committed)]
        ranks = await asyncio.gather(*map(self._ask_rank, voters))
        progress = self._raft.status().progress
        better = [
            (theirs, -progress[voter.id].match, voter.id)
            for voter, theirs in zip(voters, ranks, strict=True)
            if theirs is not None and theirs < rank and voter.id in progress
        ]
        return min(better)[2] if better else None

    def _has_log(self, member_id: int, index: int) -> bool:
        progress = self._raft.status().progress.get(member_id)
        return progress is not None and progress.state == REPLICATE and progress.match >= index

    async def _ask_rank(self, member: Member) -> int | None:
        """Return a member's rank; None if it does not answer."""
        for url in member.peer_urls:
            try:
                answer = await self._fetch(url + RANK_PATH, timeout_seconds=ASK_SECONDS_MAX, body_bytes_max=1024)
            except OSError:
                continue
            if answer.status == 404:
                return 0
            if answer.status == 200 and answer.body.isdigit():
                return int(answer.body)
        return None
