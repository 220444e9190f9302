"""Leader placement: a leader hands over if it has --avoid-leadership, or if its disk is slow or frozen.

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

A disk is frozen if the others commit entries, and the leader has written none for an election timeout. That leader
still sends heartbeats, but cannot renew leases. Any rank is better, so it asks for none.

After a self-repair, a member's log begins at the donor's snapshot. As the leader, it would replace the store of each
follower that lacks one older entry, and so the only witness of a diverged donor. So while its store is an unconfirmed
copy, it first tries to hand over, as if its disk were slow. It sends at once if the quorum needs that follower.

In each case, the successor must pass `quorum_probe`. Failed probes and transfers are retried with backoff.
"""

import asyncio
from collections.abc import Awaitable, Callable
from math import inf
from typing import Final, Protocol

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.raft.progress import REPLICATE, SNAPSHOT
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.environment import Environment
from etcdkit.server.membership.leader_transfer import LeaderTransfer
from etcdkit.server.membership.quorum_checks import quorum_of, voters_of
from etcdkit.server.membership.quorum_probe import QuorumProbe
from etcdkit.server.settings import ServerSettings
from etcdkit.state.members import ClusterMembership, Member

RANK_PATH: Final = "/leadership"
AVOIDS: Final = 1
SLOW: Final = 2
FROZEN: Final = 4  # never told to others

LOOK_SECONDS: Final = 1.0
ASK_SECONDS_MAX: Final = 2.0
# So many looks in a row must find the disk slow. Single stalls are common, and a transfer costs more.
SLOW_LOOKS: Final = 5
HOLD_SECONDS_FIRST: Final = 60.0
HOLD_SECONDS_MAX: Final = 3600.0
PAUSE_SECONDS_FIRST: Final = 2.0
PAUSE_SECONDS_MAX: Final = 64.0
# A probe costs only a write, so it is repeated sooner than a transfer.
PROBE_PAUSE_SECONDS_FIRST: Final = 0.5
PROBE_PAUSE_SECONDS_MAX: Final = 8.0
# A successor writes the rest of the log, and then its new term; the voters write their votes.
TRANSFER_WRITES: Final = 3
# If no voter has taken over after so many looks, the copy is sent.
COPY_LOOKS: Final = 10
# After so long without an attempt, the pause is short again.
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
        self.write_seconds = 0.0  # at the last look that counted

    def look(self, now: float) -> None:
        writes = self._writes
        count, seconds = writes.written_count - self._count, writes.written_seconds - self._seconds
        self._count, self._seconds = writes.written_count, writes.written_seconds
        if count:
            self.write_seconds = seconds / count
            self.slow_looks = self.slow_looks + 1 if self.write_seconds > self._limit_seconds else 0
        if count or not writes.is_writing or self._stuck_since is None:
            self._stuck_since = now if writes.is_writing else None
        elif now - self._stuck_since > self._limit_seconds:
            self.write_seconds = now - self._stuck_since
            self.slow_looks += 1


class DoublingPause:
    """A pause that doubles with each attempt."""

    def __init__(self, *, first_seconds: float, max_seconds: float) -> None:
        self._first_seconds = first_seconds
        self._max_seconds = max_seconds
        self._seconds = 0.0
        self.until = -inf

    def begin(self, now: float) -> None:
        is_quiet = now - self.until > QUIET_SECONDS
        self._seconds = self._first_seconds if is_quiet else min(2 * self._seconds, self._max_seconds)
        self.until = now + self._seconds


class LeaderPlacement:
    """See the top of the file."""

    def __init__(
        self,
        environment: Environment,
        settings: ServerSettings,
        membership: ClusterMembership,
        *,
        raft: RaftNode,
        raft_loop: RaftLoop,
        transfer: LeaderTransfer,
        wait_quorum: Callable[[], Awaitable[object]],
        has_copy: Callable[[], bool],
        tasks: TaskOwner,
    ) -> None:
        self._clock, self._fetch = environment.loop.time, environment.fetch
        self._log = environment.log
        self._settings = settings
        self._membership = membership
        self._raft = raft
        self._transfer = transfer
        self._has_copy = has_copy
        self._tasks = tasks
        self._probe = QuorumProbe(
            raft,
            raft_loop,
            clock=self._clock,
            election_timeout_seconds=settings.election_timeout_seconds,
            frozen_seconds=self._frozen_seconds,
            wait_quorum=wait_quorum,
        )
        self._disk = DiskPace(raft_loop.writes, settings.slow_disk_handover_seconds or inf)
        self._written_index = 0
        self._frozen_ticks = 0
        self._held_until = -inf
        self._hold_seconds = HOLD_SECONDS_FIRST
        self._transfer_pause = DoublingPause(first_seconds=PAUSE_SECONDS_FIRST, max_seconds=PAUSE_SECONDS_MAX)
        self._probe_pause = DoublingPause(first_seconds=PROBE_PAUSE_SECONDS_FIRST, max_seconds=PROBE_PAUSE_SECONDS_MAX)
        self._is_trying = False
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
            if rank >= SLOW:
                self._consider(rank, "slow disk", self._disk.write_seconds)
            elif rank:
                self._consider(rank, "--avoid-leadership", None)

    async def avoid_sending_copy(self, follower_id: int) -> bool:
        """Call it when a follower needs a snapshot. Return whether this member has stopped leading instead."""
        term = self._raft.term
        for _ in range(COPY_LOOKS):
            if not (self._has_copy() and self._has_quorum_without(follower_id)):
                break
            self._consider(SLOW, "unconfirmed copy", None)
            await asyncio.sleep(LOOK_SECONDS)
            if not self._raft.is_leader or self._raft.term != term:
                return True
        return False

    def _has_quorum_without(self, follower_id: int) -> bool:
        """Return whether the other connected voters that need no snapshot are a quorum together with this member."""
        waiting = {each for each, progress in self._raft.status().progress.items() if progress.state == SNAPSHOT}
        others = set(self._transfer.rank_voters()) - waiting - {self._raft.id, follower_id}
        return bool(others) and len(others) + 1 >= quorum_of(len(voters_of(self._membership.get_members())))

    def tick(self) -> None:
        """Look for a frozen disk."""
        raft = self._raft
        is_behind = raft.is_leader and self._written_index == raft.last_index < raft.committed_index
        self._frozen_ticks = self._frozen_ticks + 1 if is_behind else 0
        self._written_index = raft.last_index
        if self._frozen_ticks >= raft.election_ticks and self._settings.fast_failover:
            self._consider(FROZEN, "frozen disk", self._frozen_seconds())

    def _frozen_seconds(self) -> float:
        return self._frozen_ticks * self._settings.tick_seconds

    def _consider(self, rank: int, reason: str, write_seconds: float | None) -> None:
        """`write_seconds` is the latency of this member's disk, if that is the reason."""
        is_paused = self._clock() < max(self._transfer_pause.until, self._probe_pause.until)
        if self._raft.is_leader and not (self._is_trying or is_paused):
            self._is_trying = True
            self._tasks.start(self._try_hand_over(rank, reason, write_seconds))

    async def _try_hand_over(self, rank: int, reason: str, write_seconds: float | None) -> None:
        term = self._raft.term
        try:
            successors = await self._find_successors(rank, write_seconds)
            if not self._raft.is_leader or self._raft.term != term:
                return
            if successors:
                await self._hand_over(successors, rank, reason)
            elif self._stays_in_term != term:
                self._stays_in_term = term
                log_info(self._log, "keeping the leadership; no up-to-date voter is fitter to lead", reason=reason)
        finally:
            self._is_trying = False

    async def _hand_over(self, successors: list[int], rank: int, reason: str) -> None:
        log_info(self._log, "handing over the leadership", reason=reason, transferee_member_id=format_id(successors[0]))
        if rank >= SLOW:
            self._held_until = self._clock() + self._hold_seconds
            self._hold_seconds = min(2 * self._hold_seconds, HOLD_SECONDS_MAX)
        await self._transfer.hand_over(successors, extra_seconds=TRANSFER_WRITES * self._probe.write_seconds)
        self._transfer_pause.begin(self._clock())

    async def _find_successors(self, rank: int, write_seconds: float | None) -> list[int]:
        candidates = self._transfer.rank_voters() if rank == FROZEN else await self._find_best_ranked(rank)
        if not candidates:
            return []
        successors = await self._probe.find_electable(candidates, own_write_seconds=write_seconds)
        if not successors:
            self._probe_pause.begin(self._clock())
        return successors

    async def _find_best_ranked(self, rank: int) -> list[int]:
        """Return the up-to-date voters with the lowest rank below `rank`."""
        committed = self._raft.committed_index
        members = self._membership.get_members()
        voters = [each for each in members if each.id != self._raft.id and not each.is_learner and each.client_urls]
        await asyncio.sleep(self._settings.tick_seconds)  # under load, a healthy voter is always a little behind
        voters = [voter for voter in voters if self._has_log(voter.id, committed)]
        ranks = await asyncio.gather(*map(self._ask_rank, voters))
        better = [theirs for theirs in ranks if theirs is not None and theirs < rank]
        if not better:
            return []
        return [voter.id for voter, theirs in zip(voters, ranks, strict=True) if theirs == min(better)]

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
