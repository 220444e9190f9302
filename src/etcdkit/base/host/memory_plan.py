"""The memory plan: every size that follows from a member's memory budget, with its reason. It does no I/O.

    limit of the cgroup  --memory_limit.py-->  budget  -->  pools, Raft log, write buffers  -->  the rest: the reserve

`parts` adds up to the limit. What outgrows its part takes its memory from the reserve while it needs it.

The parts share one limit, because several kinds of overload can come at once. In MiB, with the default budget:

    memory limit                               256     512   1,024   4,096
    the interpreter and one child process       80      80      80      80
    waiting logins and the value cache          48      48      48      48
    applied Raft entries                         8      16      32      64
    write buffers and changed pages             24      48      96     192
    the budget                                  64     128     256   1,024
    the reserve                                 32     192     384     512
    the key index                                0       0     128   2,176
    sum                                        256     512   1,024   4,096

Outside the plan
  * Below 256 MiB, the sum exceeds the limit.
  * One message of any size in each pool, and a slow follower's entries, may come when the reserve is lent already.
    Likewise, a child process may start, or the value cache may fill, while a burst holds the overdraft.
  * It does not bound the key index, connections and their buffers, idle streams, watchers, their reads of the history,
    or entries that are not applied yet. The v2 keys and their history have fixed limits of their own.
  * A sort by value holds the values that it returns. The JSON gateway holds a watch response at 2.3 times its size.
  * A start takes about 100 bytes for each WAL entry since the last `.snap`.
  * The store reserves address space, which costs no memory: at first twice the quota, or less under `ulimit -v`.
"""

from typing import Final

from etcdkit.base.host.memory_limit import UNLIMITED_BYTES

# The interpreter, its libraries, and one child process.
FIXED_BYTES: Final = 80 << 20
# More writes in flight add only latency. These are at most 4,096 entries.
PROPOSAL_BYTES_MAX: Final = 8 << 20
# Without a limit, the machine may be small. And with a large one, the page cache makes better use of the rest.
RESERVE_BYTES_MAX: Final = 512 << 20
# A login stays in memory until its turn, also if its client has left. About 8,000 fit: several minutes of work.
WAITING_LOGIN_BYTES: Final = 32 << 20
VALUE_CACHE_BYTES: Final = 16 << 20
# The default number of catch-up entries fits if they have 13 kB on average.
CATCHUP_BYTES_MAX: Final = 64 << 20
# One step of the log's compaction.
CATCHUP_BYTES_MIN: Final = 2 << 20
# If a commit is in flight and the live buffer has this size, apply must pause.
WRITE_BUFFER_BYTES_MAX: Final = 64 << 20
# Room for a few of the largest writes.
WRITE_BUFFER_BYTES_MIN: Final = 4 << 20
# Each snapshot has a child process.
CHILD_BYTES: Final = 32 << 20
# One paused backup must not stop all others.
CLIENT_SNAPSHOTS_MIN: Final = 2
CLIENT_SNAPSHOTS_MAX: Final = 4
# Planned, but seldom needed. The value cache counts, because the responses of a burst share their values with it.
STANDBY_BYTES: Final = WAITING_LOGIN_BYTES + CHILD_BYTES + VALUE_CACHE_BYTES
# Kubernetes' API server has up to 200 writes in flight, and each conflict returns up to 1.5 MiB.
BURST_BYTES_MAX: Final = 352 << 20


class MemoryPlan:
    """The sizes for one budget. It is no dataclass, because that import would slow the start of each child process."""

    def __init__(self, budget_bytes: int, catchup_factor: float = 1.0, limit_bytes: int | None = None) -> None:
        self.budget_bytes: Final = budget_bytes
        self.catchup_factor: Final = catchup_factor  # --snapshot-catchup-entries, as a multiple of its default
        self.limit_bytes: Final = limit_bytes

    # -- inside the budget

    @property
    def pool_bytes(self) -> dict[str, int]:
        """The limit of each pool. transport/flow/budget.py says what they hold."""
        part = self.budget_bytes // 16
        return {
            "calls": 2 * part,
            "uploads": 3 * part,
            "anonymous": part,
            "proposals": min(part, PROPOSAL_BYTES_MAX),
            "responses": 2 * part,
            "lists": 5 * part,
            "streams": 2 * part,
        }

    @property
    def watch_backlog_bytes(self) -> int:
        """Recent events for slow watches. They alone must not make their pool tight: those watches need a grant."""
        return self.pool_bytes["streams"] // 4

    # -- beyond the budget

    @property
    def parts(self) -> dict[str, int]:
        """All that can be in memory at once."""
        return {**self._own_parts, "the reserve": self.reserve_bytes, "the key index": self.index_bytes}

    @property
    def _own_parts(self) -> dict[str, int]:
        return {
            "the interpreter and one child process": FIXED_BYTES,
            "waiting logins and the value cache": WAITING_LOGIN_BYTES + VALUE_CACHE_BYTES,
            "applied Raft entries": self.catchup_log_bytes,
            "write buffers and changed pages": 3 * self.write_buffer_bytes,
            "the budget": self.budget_bytes,
        }

    @property
    def reserve_bytes(self) -> int:
        """What the other parts leave of the limit. A member needs some, even if its limit is too small for that."""
        size = 3 * self.budget_bytes // 2
        if self.limit_bytes is not None:
            size = min(size, self.limit_bytes - sum(self._own_parts.values()))
        return min(max(size, self.budget_bytes // 2), max(RESERVE_BYTES_MAX, self.budget_bytes // 4))

    @property
    def _rest_bytes(self) -> int:
        return (self.limit_bytes or UNLIMITED_BYTES) - sum(self._own_parts.values()) - self.reserve_bytes

    @property
    def index_bytes(self) -> int:
        """For the key index, and for a follower's entries that are not on disk."""
        return max(self._rest_bytes, 0)

    @property
    def overdraft_bytes(self) -> int:
        """How much of STANDBY_BYTES a burst may use before calls are ended. Only a small reserve needs any."""
        missing_bytes = min(11 * self.budget_bytes // 4, BURST_BYTES_MAX) - self.budget_bytes - self.reserve_bytes
        return max(min(missing_bytes, STANDBY_BYTES + min(self._rest_bytes, 0)), 0)

    @property
    def catchup_log_bytes(self) -> int:
        """The applied Raft entries that each member keeps, so that a short absence of a peer costs no snapshot."""
        usual_bytes = max(CATCHUP_BYTES_MIN, min(self.budget_bytes // 8, CATCHUP_BYTES_MAX))
        return int(usual_bytes * max(self.catchup_factor, 1.0))

    @property
    def follower_log_bytes(self) -> int:
        """The leader's entries while a connected follower lags, if the disk has no room for them."""
        return 4 * self.catchup_log_bytes

    @property
    def transfer_log_bytes(self) -> int:
        """The same while a follower receives a snapshot. Without them, it needs another one."""
        return max(self.budget_bytes, self.follower_log_bytes)

    @property
    def write_buffer_bytes(self) -> int:
        """Three times this size can be in memory: the live buffer, the frozen one, and LMDB's changed pages."""
        return min(max(self.budget_bytes // 8, WRITE_BUFFER_BYTES_MIN), WRITE_BUFFER_BYTES_MAX)

    @property
    def client_snapshots(self) -> int:
        """How many snapshots run for clients at once."""
        return min(max(self.budget_bytes // CHILD_BYTES, CLIENT_SNAPSHOTS_MIN), CLIENT_SNAPSHOTS_MAX)

    def find_response_bytes_max(self, memory_bytes: int, data_bytes: int) -> int:
        """The largest response that fits into `memory_bytes`, beside the key index and the v2 keys (`data_bytes`).

        All other parts are in use only for a time. A member whose data has outgrown its memory still serves pages.
        """
        return max(memory_bytes - FIXED_BYTES - self.catchup_log_bytes - data_bytes, memory_bytes // 8)

    @property
    def expected_peak_bytes(self) -> int:
        """Without the key index. The Raft log and the copies of requests in progress take about another budget."""
        return FIXED_BYTES + 2 * self.budget_bytes
