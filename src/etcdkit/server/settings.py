"""Settings of a server: the flags that it reads itself, with the defaults of etcd 3.5.

`embed.settings.config.Config` adds the others: files, listeners, discovery, TLS, logs. The simulator and the tests
start from the same defaults.

Names are those of the flags. Quantities end in their unit. If 0 means "the default", the field keeps the 0, and a
property returns the value to use. Negative numbers, which etcd accepts too, mean the same.
"""

from dataclasses import dataclass
from typing import Final

from etcdkit.base.behavior import AUTO, BEHAVIORS, V3_5, Behavior
from etcdkit.base.host.memory_limit import BUDGET_BYTES_WITHOUT_LIMIT
from etcdkit.base.host.memory_plan import MemoryPlan

QUOTA_BACKEND_BYTES_DEFAULT: Final = 2 * 1024 * 1024 * 1024
CATCHUP_ENTRIES_DEFAULT: Final = 5_000
COMPACTION_BATCH_LIMIT_DEFAULT: Final = 1_000
COMPACTION_SLEEP_SECONDS_DEFAULT: Final = 0.01
AUTH_TOKEN_SECONDS_DEFAULT: Final = 300
PROGRESS_NOTIFY_SECONDS_DEFAULT: Final = 600.0
# gRPC has a 32-bit length field for messages.
MESSAGE_BYTES_MAX: Final = (1 << 32) - 1
# etcd's time limit for a request, without the additional time for elections.
REQUEST_SECONDS_BASE: Final = 5.0
NAME_DEFAULT: Final = "default"


class NotGiven(int):
    """The default of a setting that the user has not given. It may depend on the member's version or its cluster."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerSettings:
    """The settings of one member."""

    name: str = NAME_DEFAULT
    snapshot_count: int = NotGiven(V3_5.snapshot_count)  # noqa: RUF009
    snapshot_catchup_entries: int = 5_000
    heartbeat_interval_ms: int = 100
    election_timeout_ms: int = 1_000
    max_snapshots: int = 5
    max_wals: int = 5
    quota_backend_bytes: int = 0
    reclaim_space_at_percent: int = NotGiven(100)  # noqa: RUF009
    memory_budget_bytes: int = 0  # A start replaces 0 by a share of the cgroup's limit.
    memory_limit_bytes: int | None = None  # No flag: a start replaces None by the cgroup's limit.
    max_request_bytes: int = 1_572_864
    priority_request: bool = False
    strict_reconfig_check: bool = True
    max_learners: int = 1
    pre_vote: bool = True
    fast_failover: bool = True
    self_repair: bool = True
    avoid_leadership: bool = False
    slow_disk_handover_seconds: float = 0.0
    auth_token: str = "simple"
    bcrypt_cost: int = 10
    auth_token_ttl_seconds: int = 300
    initial_corrupt_check: bool = False
    corrupt_check_time_seconds: float = 0.0
    compact_hash_check_enabled: bool = False
    compact_hash_check_time_seconds: float = 60.0
    enable_lease_checkpoint: bool = False
    enable_lease_checkpoint_persist: bool = False
    compaction_batch_limit: int = 1_000
    compaction_sleep_interval_seconds: float = 0.01
    watch_progress_notify_interval_seconds: float = 600.0
    downgrade_check_time_seconds: float = 5.0
    warning_apply_duration_seconds: float = 0.1
    behave_as: str = AUTO  # A start replaces `auto` by a version, before it builds anything.

    @property
    def behavior(self) -> Behavior:
        """Return the row of the version that the member behaves as; that of 3.5 while `auto` is not settled."""
        return V3_5 if self.behave_as == AUTO else BEHAVIORS[self.behave_as]

    @property
    def may_drop_v2_content(self) -> bool:
        """Whether an upgrade to 3.6 may drop the keys, users and roles of the v2 API. A flag of `Config` allows it."""
        return False

    @property
    def election_ticks(self) -> int:
        return self.election_timeout_ms // self.heartbeat_interval_ms

    @property
    def tick_seconds(self) -> float:
        return self.heartbeat_interval_ms / 1_000

    @property
    def request_timeout_seconds(self) -> float:
        """Return how long a request may take: 5 s, and two elections. Upstream: ServerConfig.ReqTimeout."""
        return REQUEST_SECONDS_BASE + 2 * self.election_timeout_ms / 1_000

    @property
    def quota_bytes(self) -> int:
        """Return the quota to enforce; 0 means none."""
        if self.quota_backend_bytes == 0:
            return QUOTA_BACKEND_BYTES_DEFAULT
        return max(self.quota_backend_bytes, 0)

    @property
    def revisions_kept(self) -> int:
        """Return how many revisions the space guard keeps. Watchers that reconnect usually need no older ones."""
        return 1_000

    @property
    def budget_bytes(self) -> int:
        return self.memory_budget_bytes or BUDGET_BYTES_WITHOUT_LIMIT

    @property
    def memory_plan(self) -> MemoryPlan:
        return MemoryPlan(self.budget_bytes, self.entries_kept / CATCHUP_ENTRIES_DEFAULT, self.memory_limit_bytes)

    @property
    def request_bytes_max(self) -> int:
        return min(self.max_request_bytes, MESSAGE_BYTES_MAX)

    @property
    def entries_per_snapshot(self) -> int:
        is_given = self.snapshot_count != 0 and not isinstance(self.snapshot_count, NotGiven)
        return self.snapshot_count if is_given else self.behavior.snapshot_count

    @property
    def entries_kept(self) -> int:
        """Return how many applied entries the log keeps in memory."""
        return self.snapshot_catchup_entries or CATCHUP_ENTRIES_DEFAULT

    @property
    def compaction_batch(self) -> int:
        return usual(self.compaction_batch_limit, COMPACTION_BATCH_LIMIT_DEFAULT)

    @property
    def compaction_pause_seconds(self) -> float:
        return usual(self.compaction_sleep_interval_seconds, COMPACTION_SLEEP_SECONDS_DEFAULT)

    @property
    def progress_notify_seconds(self) -> float:
        return usual(self.watch_progress_notify_interval_seconds, PROGRESS_NOTIFY_SECONDS_DEFAULT)

    @property
    def auth_token_seconds(self) -> int:
        return self.auth_token_ttl_seconds or AUTH_TOKEN_SECONDS_DEFAULT

    @property
    def election_timeout_seconds(self) -> float:
        return self.election_timeout_ms / 1_000


def usual[Number: (int, float)](value: Number, default: Number) -> Number:
    """Return the value, or the default if it is 0 or negative."""
    return value if value > 0 else default
