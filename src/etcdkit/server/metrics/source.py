"""The values of one member's metrics that have no other home: mostly histograms, which the other modules update.

A number that another module keeps anyway is not copied here: its row in `families` reads it at each scrape.

Attributes have the names of the metrics without `etcd_` and the subsystem. Metrics with labels are dictionaries; the
key is the tuple of label values, in the order of `etcdkit.server.metrics.families`. A family without children is not
shown, as in etcd. Neither is one whose value is None: the member's version does not have it.

Only the event loop's thread may use it.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol

from etcdkit.server.metrics.histogram import Histogram, exponential_buckets

DISK_BUCKETS: Final = exponential_buckets(0.001, 2, 14)
APPLY_BUCKETS: Final = exponential_buckets(0.0001, 2, 20)
REQUEST_BUCKETS: Final = exponential_buckets(0.001, 2, 14)
DEFRAG_BUCKETS: Final = exponential_buckets(0.1, 2, 13)
SNAPSHOT_BUCKETS: Final = exponential_buckets(0.01, 2, 17)
SNAP_DB_SAVE_BUCKETS: Final = exponential_buckets(0.1, 2, 10)
HASH_BUCKETS: Final = exponential_buckets(0.01, 2, 15)
COMPACTION_PAUSE_MS_BUCKETS: Final = exponential_buckets(1, 2, 13)
COMPACTION_TOTAL_MS_BUCKETS: Final = exponential_buckets(100, 2, 14)
INDEX_COMPACTION_PAUSE_MS_BUCKETS: Final = exponential_buckets(0.5, 2, 14)
PAUSE_BUCKETS: Final = exponential_buckets(0.02, 2, 10)
LEASE_TTL_BUCKETS: Final = exponential_buckets(1, 2, 24)
PEER_ROUND_TRIP_BUCKETS: Final = exponential_buckets(0.0001, 2, 16)
PEER_SNAPSHOT_BUCKETS: Final = exponential_buckets(0.1, 2, 10)
# Prometheus' default buckets, as in go-grpc-prometheus.
GRPC_HANDLING_BUCKETS: Final = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)

type Labels = tuple[str, ...]
type Counts = dict[Labels, float]
type Histograms = dict[Labels, Histogram]


class GrpcMethodCounts(Protocol):
    """The transport's counters of one method."""

    @property
    def started(self) -> int: ...
    @property
    def messages_received(self) -> int: ...
    @property
    def messages_sent(self) -> int: ...
    @property
    def bytes_received(self) -> int: ...
    @property
    def bytes_sent(self) -> int: ...
    @property
    def handled(self) -> Mapping[int, int]:
        """Calls ended, by gRPC code."""

    @property
    def client_versions(self) -> Mapping[bytes | None, int]:
        """Calls begun, by the version that the client sends."""

    observe: Callable[[float], None] | None  # called with the duration of each call


class HealthCounts:
    """Results of the health endpoints; `api.ops` updates them."""

    __slots__ = ("checks_total", "failures", "last", "success")

    def __init__(self) -> None:
        self.success = 0  # of /health
        self.failures = 0
        self.last: Counts = {}  # (type, name): 1 if the last check passed, else 0
        self.checks_total: Counts = {}  # (type, name, status)

    def record(self, *, kind: str, name: str, passed: bool) -> None:
        """Count one check of /livez or /readyz."""
        self.last[(kind, name)] = 1 if passed else 0
        key = (kind, name, "success" if passed else "error")
        self.checks_total[key] = self.checks_total.get(key, 0) + 1


def _histogram(bounds: tuple[float, ...]) -> Histogram:
    return field(default_factory=lambda: Histogram(bounds))


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class MetricsSource:
    """The numbers of one member."""

    # Server
    disk_free_bytes: int = 0
    defrag_needed_bytes: int = 0
    key_index_bytes: int = 0
    memory_limit_bytes: int = 0
    self_repairs_total: int = 0
    self_repair_last_seconds: int = 0
    apply_duration_seconds: Histograms = field(default_factory=dict)  # version, op, success
    pause_duration_seconds: Histograms = field(default_factory=dict)  # work
    audit_lines_dropped_total: Counts = field(default_factory=dict)  # reason
    client_requests_limited_total: Counts = field(default_factory=dict)  # limit
    feature_enabled: Counts = field(default_factory=dict)  # name, stage
    range_duration_seconds: Histograms = field(default_factory=dict)  # success
    request_duration_seconds: Histograms = field(default_factory=dict)  # type, success
    health: HealthCounts = field(default_factory=HealthCounts)

    # mvcc
    db_total_size_in_use_in_bytes: int = 0
    db_compaction_last: float = 0  # Unix seconds
    hash_duration_seconds: Histogram = _histogram(HASH_BUCKETS)
    hash_rev_duration_seconds: Histogram = _histogram(HASH_BUCKETS)
    db_compaction_pause_duration_milliseconds: Histogram = _histogram(COMPACTION_PAUSE_MS_BUCKETS)
    db_compaction_total_duration_milliseconds: Histogram = _histogram(COMPACTION_TOTAL_MS_BUCKETS)

    # Watches
    watch_send_duration_seconds: Histogram | None = None
    watch_send_duration_per_event_seconds: Histogram | None = None
    watch_send_not_measured: Histogram | None = None  # stays empty

    # Leases
    lease_ttl_total: Histogram = _histogram(LEASE_TTL_BUCKETS)

    # Disk
    wal_fsync_duration_seconds: Histogram = _histogram(DISK_BUCKETS)
    wal_write_duration_seconds: Histogram = _histogram(DISK_BUCKETS)
    backend_commit_duration_seconds: Histogram = _histogram(DISK_BUCKETS)
    backend_defrag_duration_seconds: Histogram = _histogram(DEFRAG_BUCKETS)
    backend_snapshot_duration_seconds: Histogram = _histogram(SNAPSHOT_BUCKETS)
    defrag_inflight: int = 0
    snap_save_marshalling_duration_seconds: Histogram = _histogram(DISK_BUCKETS)
    snap_save_total_duration_seconds: Histogram = _histogram(DISK_BUCKETS)
    snap_fsync_duration_seconds: Histogram = _histogram(DISK_BUCKETS)
    snap_db_save_total_duration_seconds: Histogram = _histogram(SNAP_DB_SAVE_BUCKETS)

    # Network
    is_installation_replaced: bool = False
    is_standby_listed: bool = False
    has_initial_root_password: bool = False
    find_certificate_expiries: Callable[[], Mapping[str, int]] = dict
    peer_round_trip_time_seconds: Histograms = field(default_factory=dict)  # To
    snapshot_send_total_duration_seconds: Histograms = field(default_factory=dict)  # To
    snapshot_receive_total_duration_seconds: Histograms = field(default_factory=dict)  # From

    # gRPC. The counts of `grpc_methods` are the transport's own objects, read at each scrape.
    grpc_methods: Mapping[bytes, GrpcMethodCounts] = field(default_factory=dict)
    grpc_handling_seconds: Histograms = field(default_factory=dict)  # grpc_type, grpc_service, grpc_method
