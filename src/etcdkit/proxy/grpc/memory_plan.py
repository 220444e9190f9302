"""The memory plan of the gRPC proxy. It has no Raft log, no store and no logins, but a cache."""

from etcdkit.base.host.memory_plan import FIXED_BYTES, MemoryPlan


class ProxyPlan(MemoryPlan):
    """The sizes for one budget."""

    @property
    def pool_bytes(self) -> dict[str, int]:
        """A proxy proposes nothing, and checks no token. Those shares go to the lists."""
        shares = super().pool_bytes
        for unused in ("proposals", "anonymous"):
            shares["lists"] += shares[unused]
            shares[unused] = 0
        return shares

    @property
    def cache_bytes(self) -> int:
        """Responses for serializable reads."""
        return self.budget_bytes // 4

    @property
    def overdraft_bytes(self) -> int:
        return 0

    @property
    def _own_parts(self) -> dict[str, int]:
        return {
            "the interpreter": FIXED_BYTES,
            "the cache": self.cache_bytes,
            "stream messages that are arriving, and parsed copies": self.budget_bytes // 2,
            "the budget": self.budget_bytes,
        }
