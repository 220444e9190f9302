"""A budget whose turns the test runs."""

from etcdkit.transport.flow.budget import Budget

KIB, MIB = 1 << 10, 1 << 20


class ByHand:
    def __init__(self, total_bytes=1024 * MIB):
        self.due = []
        self.budget = Budget(total_bytes, self.due.append)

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
    """Let other connections hold a whole pool. Return a function that releases it."""
    accounts = [getattr(budget.open_accounts("10.0.0.9:1"), kind) for _ in range(4)]
    claims = [account.take(account.pool.limit_bytes // 4) for account in accounts]
    return lambda: [claim.release() for claim in claims]
