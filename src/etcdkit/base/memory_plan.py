"""The memory plan: every size that follows from a member's memory budget, with its reason. It does no I/O.

    limit of the cgroup  --memory_limit.py-->  budget  -->  pools, overdrafts, Raft log, write buffers, child processes

Each size bounds one part. Their peaks rarely coincide, and their sum exceeds the limit: see docs/internals/design.md.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

# The interpreter, its libraries, and one child process.
FIXED_BYTES: Final = 80 << 20
# More writes in flight add only latency. These are at most 4,096 entries.
PROPOSAL_BYTES_MAX: Final = 8 << 20
# Kubernetes' API server has up to 200 writes in flight, and each one that meets a conflict returns up to 1.5 MiB.
CONFLICT_BYTES: Final = 320 << 20
# The default number of catch-up entries fits if they have 13 kB on average.
CATCHUP_BYTES_MAX: Final = 64 << 20
# One step of the log's compaction.
CATCHUP_BYTES_MIN: Final = 2 << 20
# If a commit is in flight and the live buffer has this size, apply must pause.
WRITE_BUFFER_BYTES_MAX: Final = 64 << 20
# Each snapshot has a child process.
CHILD_BYTES: Final = 32 << 20
# One paused backup must not stop all others.
CLIENT_SNAPSHOTS_MIN: Final = 2
CLIENT_SNAPSHOTS_MAX: Final = 4


@dataclass(frozen=True, slots=True)
class MemoryPlan:
    """The sizes for one budget."""

    budget_bytes: int
    catchup_factor: float = 1.0  # --snapshot-catchup-entries, as a multiple of its default

    # -- inside the budget

    @property
    def pool_bytes(self) -> dict[str, int]:
        """The limit of each pool. transport/flow/budget.py says what they hold."""
        part = self.budget_bytes // 16
        return {
            "calls": 2 * part,
            "uploads": 3 * part,
            "proposals": min(part, PROPOSAL_BYTES_MAX),
            "responses": 2 * part,
            "lists": 6 * part,
            "streams": 2 * part,
        }

    @property
    def watch_backlog_bytes(self) -> int:
        """Recent events for slow watches. They alone must not make their pool tight: those watches need a grant."""
        return self.pool_bytes["streams"] // 4

    # -- beyond the budget

    def overdraft_bytes(self, pool: str) -> int:
        """Return by how much data that cannot wait may exceed a pool."""
        if pool == "responses":  # the conflicts must pass from a budget of 128 MiB on
            return max(self.budget_bytes, min(5 * self.budget_bytes // 2, CONFLICT_BYTES))
        return self.budget_bytes

    @property
    def catchup_log_bytes(self) -> int:
        """The applied Raft entries that each member keeps, so that a short absence of a peer costs no snapshot."""
        usual_bytes = max(CATCHUP_BYTES_MIN, min(self.budget_bytes // 8, CATCHUP_BYTES_MAX))
        return int(usual_bytes * max(self.catchup_factor, 1.0))

    @property
    def follower_log_bytes(self) -> int:
        """The leader's entries while a connected follower lags: about a second of the largest writes."""
        return 4 * self.catchup_log_bytes

    @property
    def transfer_log_bytes(self) -> int:
        """The leader's entries while a follower receives a snapshot. Without them, it needs another one."""
        return max(self.budget_bytes, self.follower_log_bytes)

    @property
    def write_buffer_bytes(self) -> int:
        """Three times this size can be in memory: the live buffer, the frozen one, and LMDB's changed pages."""
        return min(self.budget_bytes // 4, WRITE_BUFFER_BYTES_MAX)

    @property
    def client_snapshots(self) -> int:
        """How many snapshots run for clients at once."""
        return min(max(self.budget_bytes // CHILD_BYTES, CLIENT_SNAPSHOTS_MIN), CLIENT_SNAPSHOTS_MAX)

    @property
    def expected_peak_bytes(self) -> int:
        """Without the key index. The Raft log and the copies of requests in progress take about another budget."""
        return FIXED_BYTES + 2 * self.budget_bytes
