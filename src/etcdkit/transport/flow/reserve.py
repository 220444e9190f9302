"""The reserve: measures the memory that the pools, logins, snapshots and the Raft log share. It grants nothing.

spare_bytes    What may be lent for long? All pools must still be able to fill their shares.
free_bytes     What is left for data that cannot wait? A pool's excess reduces only the overdraft.
unused_bytes   Does another huge response fit? The excess counts in full.

A grant lasts as long as its client takes. Without the reserve, one slow client would stop others while most of the
memory is unused. The price is a higher peak, because a burst of fast clients borrows, too.

    uploads, responses, lists, streams   each borrows up to two thirds of what the others leave
    responses that cannot wait           get all of it, the unused shares of the pools, and the overdraft; an eighth of
                                         the budget stays for small calls
    new calls                            the same, but at most one budget
    snapshot downloads                   32 MiB for each but the first; they wait if nothing is left
    key index, a follower's entries      what exceeds their part of the plan is not lent
    one oversized message in each pool   its size is not lent

The overdraft is what the plan keeps for waiting logins, a child process and the value cache. Waiting logins, a snapshot
download and the last two rows reduce it. While it is used up, only 4 MiB of logins may wait.

When nothing is left, the member ends calls that cannot wait. A limit of 512 MiB has room for 200 concurrent
transactions that each return another value of 1.5 MiB; one of 256 MiB for about 168 MiB of such responses. Responses
with the same large value share its memory.
"""

from typing import Final

from etcdkit.base.host.memory_plan import CHILD_BYTES, STANDBY_BYTES, MemoryPlan


class PoolUsage:
    """The part of a pool that the reserve measures. `pool.Pool` extends it."""

    def __init__(self, kind: str, limit_bytes: int) -> None:
        self.kind: Final = kind
        self.limit_bytes = limit_bytes
        self.used_bytes = 0
        self.borrowed_bytes = 0
        self.excess_bytes = 0
        self.waiting_count = 0

    @property
    def debt_bytes(self) -> int:
        """What the pool takes of the reserve."""
        return max(self.borrowed_bytes, self.used_bytes - self.limit_bytes)

    def serve_soon(self) -> None:
        """Let the waiting claims try again."""
        raise AssertionError("Pool overrides this")


class Reserve:
    """The memory beyond the pools' shares: for slow clients, data that cannot wait, and snapshot processes."""

    def __init__(self, plan: MemoryPlan) -> None:
        self.plan: Final = plan
        self.limit_bytes = plan.reserve_bytes
        self.pools: Final[list[PoolUsage]] = []  # each adds itself
        # What is in use outside the pools. Its owners report it.
        self.child_bytes = 0
        self.login_bytes = 0
        self.index_bytes = 0
        self.follower_bytes = 0
        self._index_bytes_max: Final = plan.index_bytes
        self._overdraft_bytes: Final = plan.overdraft_bytes
        self._margin_bytes: Final = plan.budget_bytes // 8  # stays free for small claims

    @property
    def shortfall_bytes(self) -> int:
        """What has outgrown the key index's part. It is not lent. But ending calls would not free it."""
        return max(self.index_bytes + self.follower_bytes - self._index_bytes_max, 0)

    @property
    def _usable_bytes(self) -> int:
        """The plan has room for one child process. Further ones take theirs from here."""
        return self.limit_bytes - max(self.child_bytes - CHILD_BYTES, 0)

    @property
    def spare_bytes(self) -> int:
        """What is left if all pools fill their shares. It may be negative."""
        size = self._usable_bytes - self._margin_bytes - self.shortfall_bytes
        for pool in self.pools:
            size -= pool.debt_bytes
        return size

    @property
    def free_bytes(self) -> int:
        """What is left now, with the unused parts of the shares, and the overdraft."""
        size = self.plan.budget_bytes + max(self._usable_bytes, self._margin_bytes)
        standby_bytes = STANDBY_BYTES - self.login_bytes - min(self.child_bytes, CHILD_BYTES) - self.shortfall_bytes
        for pool in self.pools:
            size -= pool.used_bytes - pool.excess_bytes
            standby_bytes -= pool.excess_bytes
        return size + min(max(standby_bytes, 0), self._overdraft_bytes)

    @property
    def unused_bytes(self) -> int:
        """As `free_bytes`, but the pools' excess counts in full."""
        size = self.plan.budget_bytes + self.limit_bytes + self._overdraft_bytes
        return min(self.free_bytes, size - sum([pool.used_bytes for pool in self.pools]))

    @property
    def is_exhausted(self) -> bool:
        return self.free_bytes < self._margin_bytes

    @property
    def is_exhausted_by_streams(self) -> bool:
        """Whether the margin would be free if the streams kept to their share and their loan."""
        size = self.free_bytes
        for pool in self.pools:
            if pool.kind == "streams":
                size += pool.debt_bytes - pool.borrowed_bytes
        return self.is_exhausted and size >= self._margin_bytes

    def wake_pools(self) -> None:
        for pool in self.pools:
            if pool.waiting_count:
                pool.serve_soon()
