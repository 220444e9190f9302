"""Config: all settings of one member in one typed record.

It contains the user's settings plus the defaults of etcd 3.5; those that the server itself reads are inherited.
`flags`, `variables` and `config_file` read them, and `precedence` merges them; `validate` finds errors, `unsupported`
settings that are not supported.

Names are those of the flags. Quantities end in their unit: durations are in seconds, or in milliseconds (`_ms`) if the
flag itself is a number of milliseconds. URLs are strings as the user wrote them, sorted as in etcd.

If 0 or "" means "the default", the field keeps the 0, and a property returns the value to use. Negative numbers, which
etcd accepts too, mean the same.
"""

import dataclasses
import os
from annotationlib import type_repr
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, Final

from etcdkit.embed.settings.feature_gates import GATES, STAGE_GATES, parse_gates
from etcdkit.embed.settings.flag_table import BY_NAME, LOG_ROTATION_DEFAULT
from etcdkit.embed.settings.flags import choices_text, parse_value
from etcdkit.server.settings import NAME_DEFAULT, ServerSettings, usual
from etcdkit.storage.commit_rules import BATCH_INTERVAL_SECONDS_DEFAULT

PEER_URL_DEFAULT: Final = "http://localhost:2380"
CLIENT_URL_DEFAULT: Final = "http://localhost:2379"
INITIAL_CLUSTER_DEFAULT: Final = f"{NAME_DEFAULT}={PEER_URL_DEFAULT}"

_STRICT_TYPES: Final = (int, bool, int | None)

BACKEND_BATCH_LIMIT_DEFAULT: Final = 10_000
# gRPC's own defaults, for settings that etcd does not set.
STREAMS_DEFAULT: Final = 4_294_967_295
PING_SECONDS_DEFAULT: Final = 300.0
KEEPALIVE_SECONDS_DEFAULT: Final = 7_200.0
KEEPALIVE_TIMEOUT_SECONDS_DEFAULT: Final = 20.0
KEEPALIVE_SECONDS_MIN: Final = 1.0

# The first stage of --v2-deprecation: the v2 API may be served.
V2_NOT_YET: Final = "not-yet"
# Like write-only, but a member starts although it has v2 keys.
V2_SKIP_CHECK: Final = "write-only-skip-check"

# Upstream's rafthttp.DefaultConnReadTimeout and -WriteTimeout: a shorter timeout than that of the peers is useless.
RAFT_TIMEOUT_SECONDS_MIN: Final = 5.0

# The default of a field whose value `__post_init__` decides.
_NOT_GIVEN: Final[Any] = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Config(ServerSettings):
    """All settings of one member."""

    # Member
    data_dir: str = ""  # Empty: `<name>.etcd`; see data_path.
    wal_dir: str = ""
    initial_election_tick_advance: bool = True
    listen_peer_urls: tuple[str, ...] = (PEER_URL_DEFAULT,)
    listen_client_urls: tuple[str, ...] = (CLIENT_URL_DEFAULT,)
    listen_client_http_urls: tuple[str, ...] = ()
    bbolt_freelist_type: str = "map"
    backend_batch_interval_seconds: float = 0.0
    backend_batch_limit: int = 0
    max_txn_ops: int = 128
    max_concurrent_streams: int = 4_294_967_295
    enable_grpc_gateway: bool = True
    grpc_keepalive_min_time_seconds: float = 5.0
    grpc_keepalive_interval_seconds: float = 7_200.0
    grpc_keepalive_timeout_seconds: float = 20.0
    socket_reuse_port: bool = False
    socket_reuse_address: bool = False
    raft_read_timeout_seconds: float = 5.0
    raft_write_timeout_seconds: float = 5.0

    # Clustering
    initial_advertise_peer_urls: tuple[str, ...] = (PEER_URL_DEFAULT,)
    initial_cluster: str = INITIAL_CLUSTER_DEFAULT
    initial_cluster_state: str = "new"
    initial_cluster_token: str = "etcd-cluster"
    advertise_client_urls: tuple[str, ...] = (CLIENT_URL_DEFAULT,)
    discovery: str = ""
    discovery_fallback: str = "proxy"
    discovery_proxy: str = ""
    discovery_srv: str = ""
    discovery_srv_name: str = ""
    discovery_endpoints: tuple[str, ...] = ()
    discovery_token: str = ""
    discovery_dial_timeout_seconds: float = 2.0
    discovery_request_timeout_seconds: float = 5.0
    discovery_keepalive_time_seconds: float = 2.0
    discovery_keepalive_timeout_seconds: float = 6.0
    discovery_insecure_transport: bool = True
    discovery_insecure_skip_tls_verify: bool = False
    discovery_cert: str = ""
    discovery_key: str = ""
    discovery_cacert: str = ""
    discovery_user: str = ""
    discovery_password: str = dataclasses.field(default="", repr=False)
    auto_compaction_retention: str = "0"
    auto_compaction_mode: str = "periodic"
    enable_v2: bool = _NOT_GIVEN  # Unlike in etcd, it is on by default.
    is_enable_v2_given: bool = _NOT_GIVEN  # Whether the user has set it; that follows from `enable_v2`.
    enable_v2v3: str = ""
    v2_deprecation: str = _NOT_GIVEN  # V2_NOT_YET by default; that has no effect from 3.6 on.
    is_v2_deprecation_given: bool = _NOT_GIVEN

    # Security
    cert_file: str = ""
    key_file: str = ""
    client_cert_file: str = ""
    client_key_file: str = ""
    client_cert_auth: bool = False
    client_crl_file: str = ""
    client_cert_allowed_hostname: str | tuple[str, ...] = ""  # A text is comma-separated, also in the other three.
    client_cert_allowed_cn: str | tuple[str, ...] = ""
    client_skip_client_san_verification: bool = False
    trusted_ca_file: str = ""
    auto_tls: bool = False
    peer_cert_file: str = ""
    peer_key_file: str = ""
    peer_client_cert_file: str = ""
    peer_client_key_file: str = ""
    peer_client_cert_auth: bool = False
    peer_trusted_ca_file: str = ""
    peer_cert_allowed_cn: str | tuple[str, ...] = ""
    peer_cert_allowed_hostname: str | tuple[str, ...] = ""
    peer_auto_tls: bool = False
    peer_crl_file: str = ""
    peer_skip_client_san_verification: bool = False
    self_signed_cert_validity_years: int = 1
    cipher_suites: tuple[str, ...] = ()
    tls_min_version: str = "TLS1.2"
    tls_max_version: str = ""
    cors: tuple[str, ...] = ()
    host_whitelist: tuple[str, ...] = ()

    # Auth
    initial_root_password_file: str = ""
    trust_peer_network: bool = False

    # Profiling, monitoring, logging, tracing
    enable_pprof: bool = False
    metrics: str = "basic"
    listen_metrics_urls: tuple[str, ...] = ()
    logger: str = "zap"
    log_outputs: tuple[str, ...] = ("default",)
    log_level: str = "info"
    log_format: str = "json"
    enable_log_rotation: bool = False
    log_rotation_config_json: str = LOG_ROTATION_DEFAULT
    enable_distributed_tracing: bool = False
    distributed_tracing_address: str = "localhost:4317"
    distributed_tracing_service_name: str = "etcd"
    distributed_tracing_instance_id: str = ""
    distributed_tracing_sampling_rate: int = 0

    # v2 proxy
    proxy: str = "off"
    proxy_failure_wait_ms: int = 5_000
    proxy_refresh_interval_ms: int = 30_000
    proxy_dial_timeout_ms: int = 1_000
    proxy_write_timeout_ms: int = 5_000
    proxy_read_timeout_ms: int = 0

    # Experimental in 3.5
    warning_unary_request_duration_seconds: float = 0.3
    txn_mode_write_with_shared_buffer: bool = True
    bootstrap_defrag_threshold_megabytes: int = 0
    memory_mlock: bool = False
    stop_grpc_service_on_defrag: bool = False

    # Feature gates
    feature_gates: str = ""  # A gate that is named here overrides its field.
    set_member_local_addr: bool = False
    fast_lease_keep_alive: bool = True

    # Auto-join
    found_with_majority: bool = False
    auto_join: bool = False
    auto_join_user: str = ""
    auto_join_password_file: str = ""
    auto_join_cert_file: str = ""
    auto_join_key_file: str = ""
    auto_join_trusted_ca_file: str = ""

    # Dashboard
    enable_dashboard: str = "loopback"
    dashboard_changes_without_auth: bool = False

    # Audit log, and limits for one client
    audit_log: str = ""
    audit_log_reads: bool = False
    audit_log_max_megabytes: int = 100
    audit_log_max_backups: int = 10
    client_limit_requests: int = 0
    client_limit_bytes: int = 0
    client_limit_by: str = "user"
    client_limit_exempt: tuple[str, ...] = ()

    # Unsafe
    force_new_cluster: bool = False
    unsafe_no_fsync: bool = False

    def __post_init__(self) -> None:
        if self.is_enable_v2_given is _NOT_GIVEN:
            object.__setattr__(self, "is_enable_v2_given", self.enable_v2 is not _NOT_GIVEN)
        if self.enable_v2 is _NOT_GIVEN:
            object.__setattr__(self, "enable_v2", True)
        if self.is_v2_deprecation_given is _NOT_GIVEN:
            object.__setattr__(self, "is_v2_deprecation_given", self.v2_deprecation is not _NOT_GIVEN)
        if self.v2_deprecation is _NOT_GIVEN:
            object.__setattr__(self, "v2_deprecation", V2_NOT_YET)
        for name, is_enabled in parse_gates(self.feature_gates).items():
            if name in GATES:
                object.__setattr__(self, GATES[name].field, is_enabled)
        self._check_types()
        # A program that embeds a member passes no parser, and an unknown word must not open the dashboard.
        flag = BY_NAME["enable-dashboard"]
        try:
            object.__setattr__(self, "enable_dashboard", parse_value(flag, str(self.enable_dashboard)))
        except ValueError:
            raise ValueError(f"invalid enable_dashboard {self.enable_dashboard!r}; {choices_text(flag)}") from None

    def _check_types(self) -> None:
        """Compiled code would refuse a value such as 1e4 or None much later, and without the setting's name."""
        for field in fields(Config):
            value = getattr(self, field.name)
            for kind in _STRICT_TYPES:
                if field.type == kind and not isinstance(value, kind):
                    raise TypeError(f"{field.name} must be {type_repr(kind)}, not {value!r}")

    @property
    def may_drop_v2_content(self) -> bool:
        return self.v2_deprecation == V2_SKIP_CHECK

    @property
    def gates(self) -> dict[str, bool]:
        """Return whether each feature gate is on, be it by --feature-gates, by its flag or by default."""
        named = parse_gates(self.feature_gates)
        stages = {name: named.get(name, False) for name in STAGE_GATES}
        return stages | {name: getattr(self, gate.field) for name, gate in GATES.items()}

    @property
    def data_path(self) -> Path:
        return Path(self.data_dir or f"{self.name}.etcd")

    @property
    def member_path(self) -> Path:
        return self.data_path / "member"

    @property
    def wal_path(self) -> Path:
        return Path(self.wal_dir) if self.wal_dir else self.member_path / "wal"

    @property
    def peer_dial_seconds(self) -> float:
        """Upstream's peerDialTimeout: one second for the connection, plus an election timeout."""
        return 1.0 + self.election_timeout_seconds

    @property
    def has_wal(self) -> bool:
        """Whether the member has started before: then its WAL has its identity, and the initial-* flags are ignored."""
        try:
            return any(name.endswith(".wal") for name in os.listdir(self.wal_path))
        except FileNotFoundError, NotADirectoryError:
            return False

    @property
    def has_pprof(self) -> bool:
        """Whether profiles are served; as in etcd, log level debug enables them, too."""
        return self.enable_pprof or self.log_level.lower() == "debug"

    @property
    def proxy_path(self) -> Path:
        return self.data_path / "proxy"

    @property
    def is_proxy(self) -> bool:
        """Whether to start a v2 proxy. An existing data directory, of a proxy or a member, overrides --proxy."""
        return os.path.isdir(self.proxy_path) or (self.proxy != "off" and not os.path.isdir(self.member_path))

    @property
    def falls_back_to_proxy(self) -> bool:
        """Whether to start as a v2 proxy if the cluster of --discovery is already complete."""
        return bool(self.discovery) and self.discovery_fallback == "proxy"

    @property
    def may_be_proxy(self) -> bool:
        return self.proxy != "off" or self.falls_back_to_proxy

    @property
    def has_discovery_service(self) -> bool:
        """Whether the member list comes from a discovery service where all members register."""
        return bool(self.discovery or self.discovery_endpoints)

    @property
    def is_discovered(self) -> bool:
        """Whether the member list comes from discovery or DNS, and not from --initial-cluster."""
        return self.has_discovery_service or bool(self.discovery_srv)

    @property
    def cluster_token(self) -> str:
        """The token that makes the ids of this cluster's members different from those of other clusters."""
        return self.discovery or self.discovery_token or self.initial_cluster_token

    @property
    def raft_read_seconds(self) -> float:
        """Return the read timeout of peer connections. Values below 5 s are raised, as in etcd."""
        return max(self.raft_read_timeout_seconds, RAFT_TIMEOUT_SECONDS_MIN)

    @property
    def raft_write_seconds(self) -> float:
        """Return the write timeout of peer connections."""
        return max(self.raft_write_timeout_seconds, RAFT_TIMEOUT_SECONDS_MIN)

    @property
    def batch_interval_seconds(self) -> float:
        return usual(self.backend_batch_interval_seconds, BATCH_INTERVAL_SECONDS_DEFAULT)

    @property
    def batch_limit(self) -> int:
        return usual(self.backend_batch_limit, BACKEND_BATCH_LIMIT_DEFAULT)

    @property
    def streams_max(self) -> int:
        return self.max_concurrent_streams or STREAMS_DEFAULT

    @property
    def ping_seconds_min(self) -> float:
        return usual(self.grpc_keepalive_min_time_seconds, PING_SECONDS_DEFAULT)

    @property
    def keepalive(self) -> tuple[float, float]:
        """Return the idle time after which a client gets a ping, and the time for its answer, in seconds.

        etcd passes gRPC either both settings or none. If one of them is 0, gRPC's own defaults apply; pings are not
        switched off, although etcd's help text says so.
        """
        interval, timeout = self.grpc_keepalive_interval_seconds, self.grpc_keepalive_timeout_seconds
        if interval <= 0 or timeout <= 0:
            return KEEPALIVE_SECONDS_DEFAULT, KEEPALIVE_TIMEOUT_SECONDS_DEFAULT
        return max(interval, KEEPALIVE_SECONDS_MIN), timeout
