"""A budget whose turns the test runs."""

from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.transport.flow.budget import Budget

KIB, MIB = 1 << 10, 1 << 20


class ByHand:
    def __init__(self, total_bytes=1024 * MIB, limit_bytes=None):
        self.due = []
        self.budget = Budget(MemoryPlan(total_bytes, limit_bytes=limit_bytes), self.due.append)

    def serve(self):
        """Return whether anything was due."""
        was_due = bool(self.due)
        while self.due:
            self.due.pop(0)()
        return was_due


def in_use(budget):
    """Return the pools that hold bytes or have waiting claims."""
    return {
        pool.kind: (pool.used_bytes, pool.waiting_count) for pool in budget.pools if pool.accounts or pool.waiting_count
    }


def fill(budget, kind):
    """Let other connections hold a whole pool, and all that it may borrow. Return a function that releases it."""
    pool, claims = getattr(budget, kind), []
    while (missing := pool.open_bytes + pool.limit_bytes // 2 + pool.excess_bytes) > 0:
        claims.append(getattr(budget.open_accounts("10.0.0.9:1"), kind).take(min(missing, pool.limit_bytes // 4)))
    return lambda: [claim.release() for claim in claims]
