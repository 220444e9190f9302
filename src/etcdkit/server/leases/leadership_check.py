"""Leadership check: a leader asks a quorum before it answers keep-alives or revokes leases.

A leader whose disk hangs, or that is partitioned from the others, learns late that there is a new leader. Until then it
would renew leases without the new leader's knowledge, and later propose to revoke leases that were renewed at the new
leader (etcd issues 15247, 12528). So before it does either, a quorum must have confirmed it recently:

    confirmed at t0 (when the round *began*)  ...  now - t0 < fresh_seconds: certain; otherwise ask again

Why an election timeout is short enough: the next leader is elected at some t1 > t0 and extends every lease to its TTL
plus one election timeout, counted from t1 (state.lease.Lessor.promote). A lease that we renew at t < t0 + timeout is
valid until t + TTL < t1 + timeout + TTL. So the next leader keeps every lease that we renew while we are certain.
t1 may be any time after t0, so this also holds for a leader transfer and for fast failover.

The round is a linearizable read, so entries that were committed when it began are applied when it ends: leases granted
by the previous leader are known here. A confirmation is valid only in its own term. Concurrent callers share a round.

With a slow disk, a round can be too old when it ends. For the requests that arrived before t0, it has still applied all
that they must see. But clients count a TTL from the response, so these requests ask the quorum once more, this time
without waiting for the disk (`wait_lateness`). If the links are so slow that this confirmation is too old as well, the
response has a TTL that is shorter by the excess. So it still ends before t0 + timeout + TTL.

A recent round is not enough to say that a lease does not exist: a new leader may have granted or extended it since.

Upstream: EtcdServer.ensureLeadership, which asks only if its raft loop has stalled.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable

from etcdkit.base.errors import EtcdError
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.server.consensus.raft_status import RaftStatus


class LeadershipCheck:
    """The leadership check of one member."""

    def __init__(
        self,
        raft: RaftStatus,
        *,
        confirm: Callable[[], Awaitable[object]],
        wait_quorum: Callable[[], Awaitable[object]],
        clock: Callable[[], float],
        fresh_seconds: float,
        tasks: TaskOwner,
    ) -> None:
        """`confirm` is a ReadIndex round; `wait_quorum` is one that does not wait for apply. Both raise EtcdError.

        `fresh_seconds` is at most the election timeout.
        """
        self._raft = raft
        self._confirm = confirm
        self._wait_quorum = wait_quorum
        self._clock = clock
        self._fresh_seconds = fresh_seconds
        self._tasks = tasks
        # Invariant: a quorum confirmed this member as the leader of `_term` after `_confirmed_at`.
        self._term = 0
        self._confirmed_at = float("-inf")
        self._rounds_begun = self._confirmed_round = 0
        self._asking_since: float | None = None
        self._round: asyncio.Future[bool] | None = None

    def is_confirmed(self, first_round: int = 0) -> bool:
        """Return whether a quorum confirmed this leader recently, so that it may renew and revoke leases."""
        return self.was_confirmed_since(first_round) and self._clock() - self._confirmed_at < self._fresh_seconds

    @property
    def is_asking(self) -> bool:
        """Whether a round is in progress."""
        return self._round is not None

    @property
    def is_overdue(self) -> bool:
        """Whether the round in progress has already taken longer than a confirmation is valid."""
        return self._asking_since is not None and self._clock() - self._asking_since >= self._fresh_seconds

    @property
    def next_round(self) -> int:
        """The number of the first round that begins from now on."""
        return self._rounds_begun + 1

    def was_confirmed_since(self, first_round: int) -> bool:
        """Return whether `first_round` or a later round confirmed this leader, however long it took."""
        return self._confirmed_round >= first_round and self._raft.is_leader and self._raft.term == self._term

    async def wait_confirmed(self, *, anew: bool = False) -> bool:
        """Ask a quorum, unless it confirmed this leader recently. Return whether this member leads.

        With `anew`, only a round counts that begins after this call.
        """
        first_round = self.next_round if anew else 0
        if self.is_confirmed(first_round):
            return True
        if not self._raft.is_leader:
            return False
        # The current round may have begun before this process was paused: its result may be too old already.
        if self._round is not None and await asyncio.shield(self._round) and self.is_confirmed(first_round):
            return True
        if not self._raft.is_leader:  # deposed during that round
            return False
        if self._round is None:
            self._round = asyncio.get_running_loop().create_future()
            self._tasks.start(self._ask(self._round))
        return await asyncio.shield(self._round) and self.is_confirmed(first_round)

    async def wait_lateness(self) -> int | None:
        """Confirm that the term of the last round goes on; return None if that fails.

        Return the seconds by which the confirmation is too old when this returns, rounded up. Usually that is 0.
        """
        if self.is_confirmed():
            return 0
        term, began_at = self._term, self._clock()
        try:
            await self._wait_quorum()
        except EtcdError:
            return None
        if not self._raft.is_leader or self._raft.term != term:
            return None
        return max(0, math.ceil(self._clock() - began_at - self._fresh_seconds))

    async def _ask(self, answer: asyncio.Future[bool]) -> None:
        raft = self._raft
        term, began_at = raft.term, self._clock()
        self._rounds_begun += 1
        self._asking_since = began_at
        is_confirmed = False
        try:
            await self._confirm()
            is_confirmed = raft.is_leader and raft.term == term
            if is_confirmed:
                self._term, self._confirmed_at, self._confirmed_round = term, began_at, self._rounds_begun
        except EtcdError:  # no quorum in time, or the member stops: then it does not lead
            pass
        finally:
            self._round = self._asking_since = None
            answer.set_result(is_confirmed)
