"""All flags of the `etcd` command as a table. The parser, the help text, docs/reference/flags.md and the start checks use it.

The support level of a row says what happens with a value other than the default:

    WORKS     it takes effect.
    HARMLESS  it is accepted without effect, because what it tunes does not exist here or cannot be observed.
    REFUSED   the start fails, so that no setting is silently ignored; the note gives the reason.

Single values of a WORKS flag that are not supported are refused in `unsupported`.

Rows are in the order of `etcd --help`: the flags of etcd 3.5, those that 3.6 added, and ours. Several rows may set the same
field of Config: 3.6 dropped the prefix `experimental-` of many names; if both are given, the name without it wins,
or the start is refused (`Behavior.refuses_both_flag_names`).

Each row is one line, however long, so that it reads as a table (therefore the two switches below).
"""

# ruff: noqa: E501

from dataclasses import dataclass
from typing import Final, Literal

from etcdkit.base.behavior import BEHAVE_AS_CHOICES

type Kind = Literal[
    "string", "bool", "int", "int64", "uint", "uint32", "uint64", "float", "duration",
    "urls", "urls-or-star", "strings", "cipher-suites", "gates", "select", "ignored",
]  # fmt: skip
type Support = Literal["works", "harmless", "refused"]

WORKS: Final = "works"
HARMLESS: Final = "harmless"
REFUSED: Final = "refused"

# For flags whose name is no key in the configuration file of Go's etcd. `file_keys` has ours.
NO_KEY: Final = "-"

MEMBER: Final = "Member"
CLUSTERING: Final = "Clustering"
SECURITY: Final = "Security"
AUTH: Final = "Auth"
MONITORING: Final = "Profiling and Monitoring"
LOGGING: Final = "Logging"
TRACING: Final = "Experimental distributed tracing"
PROXY: Final = "v2 Proxy (to be deprecated in v3.6)"
EXPERIMENTAL: Final = "Experimental feature"
NEWER: Final = "Names and features of v3.6"
OURS: Final = "Features that etcd does not have"
UNSAFE: Final = "Unsafe feature"
UNLISTED: Final = ""

SECTIONS: Final = (
    MEMBER,
    CLUSTERING,
    SECURITY,
    AUTH,
    MONITORING,
    LOGGING,
    TRACING,
    PROXY,
    EXPERIMENTAL,
    NEWER,
    OURS,
    UNSAFE,
)

LOG_ROTATION_DEFAULT: Final = '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'


@dataclass(frozen=True, slots=True)
class ServerFlag:
    name: str
    kind: Kind
    default: str  # As a user would type it. Invariant: parsed, it equals the default of the field in Config.
    section: str
    support: Support
    help: str
    field: str = ""  # Of Config; empty: the flag's name with underscores and, for quantities, the unit.
    key: str = ""  # In the configuration file of Go's etcd, outside its maps; empty: the flag's name. NO_KEY: none.
    choices: tuple[str, ...] = ()
    note: str = ""  # For docs/reference/flags.md: which values are refused, or why it has no effect.

    @property
    def config_field(self) -> str:
        if self.field:
            return self.field
        unit = "_seconds" if self.kind == "duration" else ""
        return self.name.removeprefix("experimental-").replace("-", "_") + unit

    @property
    def shown_default(self) -> str:
        """The default as `--help` prints it."""
        return "${name}.etcd" if self.name == "data-dir" else self.default

    @property
    def variable(self) -> str:
        return "ETCD_" + self.name.upper().replace("-", "_")

    @property
    def is_boolean(self) -> bool:
        """Whether it is a boolean. It takes no separate argument: in `--pre-vote false`, `false` is positional."""
        return self.kind in ("bool", "ignored")


_SOCKETS = (
    "`unix://a:1` is the socket `a:1` of the working directory, `unix:///run/etcd.sock` a path; `unixs` is with TLS."
)
_PEER_SOCKETS = "`unix://a:1` is the socket `a:1` of the working directory; `unixs` is with TLS."
_TRACING = "Needs the extra `tracing`."
_NO_PINGS = "The connection lasts for one discovery only and is not pinged."
_MEMLOCK = "All memory of the process; needs CAP_IPC_LOCK or an infinite RLIMIT_MEMLOCK, or the start is refused."
_DEFRAG_SERVES = "etcdkit keeps serving during defragmentation."

# fmt: off
FLAGS: Final[tuple[ServerFlag, ...]] = (
    # --- Member
    ServerFlag("name", "string", "default", MEMBER, WORKS, "Name of this member, for humans and for --initial-cluster."),
    ServerFlag("data-dir", "string", "", MEMBER, WORKS, "Directory of this member's data; empty means ${name}.etcd."),
    ServerFlag("wal-dir", "string", "", MEMBER, WORKS, "Directory of the write-ahead log, when it is not to be inside the data directory."),
    ServerFlag("snapshot-count", "uint64", "100000", MEMBER, WORKS, "Applied entries between two snapshots on disk (0: 100000).", note="10000 in a member that behaves as 3.6 or 3.7."),
    ServerFlag("heartbeat-interval", "uint", "100", MEMBER, WORKS, "Milliseconds between two heartbeats.", "heartbeat_interval_ms"),
    ServerFlag("election-timeout", "uint", "1000", MEMBER, WORKS, "Milliseconds without a leader until an election.", "election_timeout_ms"),
    ServerFlag("initial-election-tick-advance", "bool", "true", MEMBER, WORKS, "Skip most of the first election timeout after a start."),
    ServerFlag("listen-peer-urls", "urls", "http://localhost:2380", MEMBER, WORKS, "Comma-separated URLs on which peers are served.", note=_PEER_SOCKETS),
    ServerFlag("listen-client-urls", "urls", "http://localhost:2379", MEMBER, WORKS, "Comma-separated URLs on which clients are served.", note=_SOCKETS),
    ServerFlag("listen-client-http-urls", "urls", "", MEMBER, WORKS, "URLs for clients that speak HTTP/1.1 only; the others then serve gRPC only.", note=_SOCKETS),
    ServerFlag("max-snapshots", "uint", "5", MEMBER, WORKS, "Snapshot files to keep (0: all)."),
    ServerFlag("max-wals", "uint", "5", MEMBER, WORKS, "Write-ahead log files to keep (0: all)."),
    ServerFlag("quota-backend-bytes", "int64", "0", MEMBER, WORKS, "Store size that raises the NOSPACE alarm (0: 2 GiB, negative: never)."),
    ServerFlag("backend-bbolt-freelist-type", "string", "map", MEMBER, HARMLESS, "Free list of bbolt: map or array.", "bbolt_freelist_type", note="The live store is not bbolt."),
    ServerFlag("backend-batch-interval", "duration", "0s", MEMBER, WORKS, "Longest time between two commits of the store (0s: 1s, or 100ms under heavy load)."),
    ServerFlag("backend-batch-limit", "int", "0", MEMBER, WORKS, "Maximum operations per store commit (0: 10000)."),
    ServerFlag("max-txn-ops", "uint", "128", MEMBER, WORKS, "Maximum operations per transaction."),
    ServerFlag("max-request-bytes", "uint", "1572864", MEMBER, WORKS, "Largest request accepted from a client, in bytes."),
    ServerFlag("max-concurrent-streams", "uint32", "4294967295", MEMBER, WORKS, "Streams that one client connection may have open at a time (0 or more than 16384: 16384)."),
    ServerFlag("enable-grpc-gateway", "bool", "true", MEMBER, WORKS, "Serve the JSON form of the gRPC API."),
    ServerFlag("grpc-keepalive-min-time", "duration", "5s", MEMBER, WORKS, "Shortest time that a client should leave between two pings (0s: 5m).", note="As upstream, it does not apply on a TLS port that also serves HTTP. The limit there is 50 pings a second."),
    ServerFlag("grpc-keepalive-interval", "duration", "2h", MEMBER, WORKS, "Time between two pings from server to client, at least 1s (0s: 2h)."),
    ServerFlag("grpc-keepalive-timeout", "duration", "20s", MEMBER, WORKS, "Time to wait for a ping's answer before the connection is closed (0s: 20s, and 2h between pings)."),
    ServerFlag("socket-reuse-port", "bool", "false", MEMBER, WORKS, "Set SO_REUSEPORT, so that a port in use can be bound once more."),
    ServerFlag("socket-reuse-address", "bool", "false", MEMBER, HARMLESS, "Set SO_REUSEADDR, so that an address in TIME_WAIT can be bound.", note="Always set. Two listeners on one port are still rejected."),
    ServerFlag("raft-read-timeout", "duration", "5s", MEMBER, WORKS, "Read timeout of connections between peers, at least 5s.", key=NO_KEY),
    ServerFlag("raft-write-timeout", "duration", "5s", MEMBER, WORKS, "Write timeout of connections between peers, at least 5s.", key=NO_KEY),
    # --- Clustering
    ServerFlag("initial-advertise-peer-urls", "urls", "http://localhost:2380", CLUSTERING, WORKS, "Peer URLs to advertise to other members."),
    ServerFlag("initial-cluster", "string", "default=http://localhost:2380", CLUSTERING, WORKS, "Members that bootstrap the cluster, as name=url pairs."),
    ServerFlag("initial-cluster-state", "select", "new", CLUSTERING, WORKS, "'new' bootstraps a cluster, 'existing' joins one.", choices=("existing", "new")),
    ServerFlag("initial-cluster-token", "string", "etcd-cluster", CLUSTERING, WORKS, "Unique token for bootstrap; cluster and member IDs are derived from it."),
    ServerFlag("advertise-client-urls", "urls", "http://localhost:2379", CLUSTERING, WORKS, "URLs to advertise to clients."),
    ServerFlag("discovery", "string", "", CLUSTERING, WORKS, "URL of a v2 discovery token.", note="`https` trusts the system's CAs, or those in SSL_CERT_FILE."),
    ServerFlag("discovery-fallback", "select", "proxy", CLUSTERING, WORKS, "What to do when the cluster of --discovery is full: 'exit', or 'proxy': be a v2 proxy.", choices=("exit", "proxy"), note="`exit` with `--behave-as` 3.6 or 3.7."),
    ServerFlag("discovery-proxy", "string", "", CLUSTERING, WORKS, "HTTP proxy towards the discovery service.", note="An `https` service is reached by CONNECT."),
    ServerFlag("discovery-srv", "string", "", CLUSTERING, WORKS, "Domain whose SRV records list the members."),
    ServerFlag("discovery-srv-name", "string", "", CLUSTERING, WORKS, "Suffix of the SRV names that are asked for."),
    ServerFlag("strict-reconfig-check", "bool", "true", CLUSTERING, WORKS, "Refuse membership changes that would lose the quorum."),
    ServerFlag("pre-vote", "bool", "true", CLUSTERING, WORKS, "Enable Raft's pre-vote phase, which avoids disruptive elections."),
    ServerFlag("auto-compaction-retention", "string", "0", CLUSTERING, WORKS, "How much history to keep: a duration or a number of revisions (0: all)."),
    ServerFlag("auto-compaction-mode", "string", "periodic", CLUSTERING, WORKS, "Meaning of the retention: 'periodic' is a duration, hours when no unit is given; 'revision' counts revisions."),
    ServerFlag("enable-v2", "bool", "true", CLUSTERING, WORKS, "Serve the v2 API.", note="On by default, as up to 3.3; [consequences](../develop/v2-api.md)."),
    ServerFlag("v2-deprecation", "select", "not-yet", CLUSTERING, WORKS, "Deprecation stage of the v2 store.", choices=("gone", "not-yet", "write-only", "write-only-drop-data", "write-only-skip-check"), note="From `write-only` on, the v2 API is off, even with `--enable-v2`. A start with keys of the v2 API is refused, except with `write-only-skip-check`."),
    # --- Security
    ServerFlag("cert-file", "string", "", SECURITY, WORKS, "Server certificate for client connections.", key=NO_KEY),
    ServerFlag("key-file", "string", "", SECURITY, WORKS, "Private key for --cert-file.", key=NO_KEY),
    ServerFlag("client-cert-file", "string", "", SECURITY, WORKS, "Certificate used where this member is itself a client.", key=NO_KEY),
    ServerFlag("client-key-file", "string", "", SECURITY, WORKS, "Key of that certificate.", key=NO_KEY),
    ServerFlag("client-cert-auth", "bool", "false", SECURITY, WORKS, "Require and verify client certificates (mutual TLS).", key=NO_KEY),
    ServerFlag("client-crl-file", "string", "", SECURITY, WORKS, "Revocation list (CRL) for client certificates.", key=NO_KEY),
    ServerFlag("client-cert-allowed-hostname", "string", "", SECURITY, WORKS, "Comma-separated host names; a client certificate must be valid for one of them.", key=NO_KEY),
    ServerFlag("trusted-ca-file", "string", "", SECURITY, WORKS, "Trusted CAs for client certificates.", key=NO_KEY),
    ServerFlag("auto-tls", "bool", "false", SECURITY, WORKS, "Generate a self-signed certificate for client connections.", key=NO_KEY),
    ServerFlag("peer-cert-file", "string", "", SECURITY, WORKS, "Certificate for peer connections.", key=NO_KEY),
    ServerFlag("peer-key-file", "string", "", SECURITY, WORKS, "Private key for --peer-cert-file.", key=NO_KEY),
    ServerFlag("peer-client-cert-file", "string", "", SECURITY, WORKS, "Certificate for outgoing peer connections.", key=NO_KEY),
    ServerFlag("peer-client-key-file", "string", "", SECURITY, WORKS, "Key of that certificate.", key=NO_KEY),
    ServerFlag("peer-client-cert-auth", "bool", "false", SECURITY, WORKS, "Require and verify peer certificates (mutual TLS).", key=NO_KEY),
    ServerFlag("peer-trusted-ca-file", "string", "", SECURITY, WORKS, "Trusted CAs for peer certificates.", key=NO_KEY),
    ServerFlag("peer-cert-allowed-cn", "string", "", SECURITY, WORKS, "Comma-separated common names; a peer certificate must have one of them.", key=NO_KEY),
    ServerFlag("peer-cert-allowed-hostname", "string", "", SECURITY, WORKS, "Comma-separated host names; a peer certificate must be valid for one of them.", key=NO_KEY),
    ServerFlag("peer-auto-tls", "bool", "false", SECURITY, WORKS, "Generate a self-signed certificate for peer connections.", key=NO_KEY),
    ServerFlag("self-signed-cert-validity", "uint", "1", SECURITY, WORKS, "Validity of self-signed certificates, in years.", "self_signed_cert_validity_years"),
    ServerFlag("peer-crl-file", "string", "", SECURITY, WORKS, "Revocation list (CRL) for peer certificates.", key=NO_KEY),
    ServerFlag("cipher-suites", "cipher-suites", "", SECURITY, WORKS, "Comma-separated cipher suites, by their IANA names."),
    ServerFlag("tls-min-version", "string", "TLS1.2", SECURITY, WORKS, "Lowest version of TLS: TLS1.2 or TLS1.3."),
    ServerFlag("tls-max-version", "string", "", SECURITY, WORKS, "Highest version of TLS; empty: the highest known."),
    ServerFlag("cors", "urls-or-star", "", SECURITY, WORKS, "Origins of the web pages that may send requests, such as https://app.example:443 (*: all).", note="See [web pages](../deploy/security.md#web-pages)."),
    ServerFlag("host-whitelist", "strings", "", SECURITY, WORKS, "Allowed Host headers for HTTP requests without TLS (*: any; empty: any, but for browsers and on loopback only the member's own names)."),
    # --- Auth
    ServerFlag("auth-token", "string", "simple", AUTH, WORKS, "Kind of token that users get, with its options: simple or jwt.", note="jwt: sign-method (EdDSA; or RS, PS, ES or HS with 256, 384 or 512), pub-key, priv-key, ttl."),
    ServerFlag("bcrypt-cost", "uint", "10", AUTH, WORKS, "Cost of the hashes of passwords, 4 to 31 (others: 10)."),
    ServerFlag("auth-token-ttl", "uint", "300", AUTH, WORKS, "Seconds for which a token is valid after it was last used (0: 300).", "auth_token_ttl_seconds"),
    # --- Profiling and Monitoring
    ServerFlag("enable-pprof", "bool", "false", MONITORING, WORKS, "Serve profiles below /debug/pprof/, to clients.", note="profile, goroutine (threads and tasks), heap (with PYTHONTRACEMALLOC), cmdline. On with --log-level=debug, too, as in etcd."),
    ServerFlag("metrics", "string", "basic", MONITORING, WORKS, "'extensive' adds a histogram of handling times per gRPC method."),
    ServerFlag("listen-metrics-urls", "urls", "", MONITORING, WORKS, "Further URLs that serve /metrics and the health endpoints only.", note=_SOCKETS),
    # --- Logging
    ServerFlag("logger", "string", "zap", LOGGING, WORKS, "Logger type; only 'zap' is supported."),
    ServerFlag("log-outputs", "strings", "default", LOGGING, WORKS, "Comma-separated: 'stderr', 'stdout', 'default' (stderr), 'systemd/journal' or paths of files."),
    ServerFlag("log-level", "string", "info", LOGGING, WORKS, "debug, info, warn, error, panic or fatal."),
    ServerFlag("enable-log-rotation", "bool", "false", LOGGING, WORKS, "Rotate the one file in --log-outputs; 'stderr' or 'stdout' may be beside it."),
    ServerFlag("log-rotation-config-json", "string", LOG_ROTATION_DEFAULT, LOGGING, WORKS, "maxsize (MB), maxage (days), maxbackups, localtime and compress of the rotation."),
    # --- Tracing
    ServerFlag("experimental-enable-distributed-tracing", "bool", "false", TRACING, WORKS, "Send traces to a collector.", note=_TRACING),
    ServerFlag("experimental-distributed-tracing-address", "string", "localhost:4317", TRACING, WORKS, "Address of the collector."),
    ServerFlag("experimental-distributed-tracing-service-name", "string", "etcd", TRACING, WORKS, "Name of the service in traces."),
    ServerFlag("experimental-distributed-tracing-instance-id", "string", "", TRACING, WORKS, "Id of this member in traces."),
    ServerFlag("experimental-distributed-tracing-sampling-rate", "int", "0", TRACING, WORKS, "Samples per million calls that have no trace context."),
    # --- v2 proxy
    ServerFlag("proxy", "select", "off", PROXY, WORKS, "Be a v2 proxy: 'off', 'readonly' or 'on'.", choices=("off", "on", "readonly"), note="See [proxies](../deploy/proxies.md)."),
    ServerFlag("proxy-failure-wait", "uint", "5000", PROXY, WORKS, "Milliseconds to skip a failed endpoint.", "proxy_failure_wait_ms"),
    ServerFlag("proxy-refresh-interval", "uint", "30000", PROXY, WORKS, "Milliseconds between endpoint refreshes.", "proxy_refresh_interval_ms"),
    ServerFlag("proxy-dial-timeout", "uint", "1000", PROXY, WORKS, "Milliseconds to connect (0: no limit).", "proxy_dial_timeout_ms"),
    ServerFlag("proxy-write-timeout", "uint", "5000", PROXY, WORKS, "Milliseconds to write (0: no limit).", "proxy_write_timeout_ms"),
    ServerFlag("proxy-read-timeout", "uint", "0", PROXY, WORKS, "Milliseconds to read (0: no limit).", "proxy_read_timeout_ms"),
    # --- Experimental
    ServerFlag("experimental-initial-corrupt-check", "bool", "false", EXPERIMENTAL, WORKS, "Compare this member's data with its peers' before serving."),
    ServerFlag("experimental-corrupt-check-time", "duration", "0s", EXPERIMENTAL, WORKS, "Time between two checks that raise the alarm CORRUPT if the members' data differ (0s: never)."),
    ServerFlag("experimental-compact-hash-check-enabled", "bool", "false", EXPERIMENTAL, WORKS, "Compare the members' hashes after compactions."),
    ServerFlag("experimental-compact-hash-check-time", "duration", "1m", EXPERIMENTAL, WORKS, "Time between two such comparisons."),
    ServerFlag("experimental-enable-v2v3", "string", "", EXPERIMENTAL, REFUSED, "Prefix in the v3 store under which the v2 API keeps its keys.", note="The keys of the v2 API are always in the v2 store."),
    ServerFlag("experimental-enable-lease-checkpoint", "bool", "false", EXPERIMENTAL, WORKS, "Replicate the remaining time of leases."),
    ServerFlag("experimental-enable-lease-checkpoint-persist", "bool", "false", EXPERIMENTAL, WORKS, "Keep the replicated remaining time on disk."),
    ServerFlag("experimental-compaction-batch-limit", "int", "1000", EXPERIMENTAL, WORKS, "Revisions that one step of a compaction deletes (0: 1000)."),
    ServerFlag("experimental-compaction-sleep-interval", "duration", "10ms", EXPERIMENTAL, WORKS, "Pause between two steps of a compaction (0s: 10ms)."),
    ServerFlag("experimental-peer-skip-client-san-verification", "bool", "false", EXPERIMENTAL, WORKS, "Do not compare peers' addresses with their certificates.", key=NO_KEY),
    ServerFlag("experimental-watch-progress-notify-interval", "duration", "10m", EXPERIMENTAL, WORKS, "Time between two progress notifications of an idle watch, at least 100ms (0s: 10m)."),
    ServerFlag("experimental-downgrade-check-time", "duration", "5s", EXPERIMENTAL, WORKS, "Interval between downgrade status checks (0: never)."),
    ServerFlag("experimental-warning-apply-duration", "duration", "100ms", EXPERIMENTAL, WORKS, "Warn if applying an entry takes longer than this."),
    ServerFlag("experimental-warning-unary-request-duration", "duration", "300ms", EXPERIMENTAL, WORKS, "Warn if a request takes longer than this."),
    ServerFlag("experimental-txn-mode-write-with-shared-buffer", "bool", "true", EXPERIMENTAL, HARMLESS, "How a transaction's checks read the store.", note="Our transactions always read the one live buffer."),
    ServerFlag("experimental-bootstrap-defrag-threshold-megabytes", "uint", "0", EXPERIMENTAL, WORKS, "Defragment at the start when that frees at least so much (0: never).", "bootstrap_defrag_threshold_megabytes"),
    ServerFlag("experimental-memory-mlock", "bool", "false", EXPERIMENTAL, WORKS, "Lock the store in memory.", note=_MEMLOCK),
    ServerFlag("experimental-snapshot-catchup-entries", "uint64", "5000", EXPERIMENTAL, WORKS, "Log entries kept in memory for slow followers (0: 5000).", key="experimental-snapshot-catch-up-entries"),
    ServerFlag("experimental-stop-grpc-service-on-defrag", "bool", "false", EXPERIMENTAL, HARMLESS, "Report as not serving while defragmenting.", note=_DEFRAG_SERVES),
    ServerFlag("experimental-max-learners", "int", "1", EXPERIMENTAL, WORKS, "Maximum number of learners."),
    # --- What 3.6 added
    ServerFlag("snapshot-catchup-entries", "uint64", "5000", NEWER, WORKS, "Log entries kept in memory for slow followers (0: 5000)."),
    ServerFlag("watch-progress-notify-interval", "duration", "10m", NEWER, WORKS, "Time between two progress notifications of an idle watch, at least 100ms (0s: 10m)."),
    ServerFlag("warning-apply-duration", "duration", "100ms", NEWER, WORKS, "Warn if applying an entry takes longer than this."),
    ServerFlag("warning-unary-request-duration", "duration", "300ms", NEWER, WORKS, "Warn if a request takes longer than this."),
    ServerFlag("compaction-batch-limit", "int", "1000", NEWER, WORKS, "Revisions that one step of a compaction deletes (0: 1000)."),
    ServerFlag("compaction-sleep-interval", "duration", "10ms", NEWER, WORKS, "Pause between two steps of a compaction (0s: 10ms)."),
    ServerFlag("compact-hash-check-time", "duration", "1m", NEWER, WORKS, "Time between two comparisons of hashes after compactions."),
    ServerFlag("corrupt-check-time", "duration", "0s", NEWER, WORKS, "Time between two checks that raise the alarm CORRUPT if the members' data differ (0s: never)."),
    ServerFlag("downgrade-check-time", "duration", "5s", NEWER, WORKS, "Interval between downgrade status checks (0: never)."),
    ServerFlag("bootstrap-defrag-threshold-megabytes", "uint", "0", NEWER, WORKS, "Defragment at the start when that frees at least so much (0: never)."),
    ServerFlag("memory-mlock", "bool", "false", NEWER, WORKS, "Lock the store in memory.", note=_MEMLOCK),
    ServerFlag("max-learners", "int", "1", NEWER, WORKS, "Maximum number of learners."),
    ServerFlag("peer-skip-client-san-verification", "bool", "false", NEWER, WORKS, "Do not compare peers' addresses with their certificates.", key=NO_KEY),
    ServerFlag("log-format", "select", "json", NEWER, WORKS, "Log format: 'json' or 'console'.", choices=("console", "json")),
    ServerFlag("feature-gates", "gates", "", NEWER, WORKS, "Feature gates, as comma-separated name=true pairs.", note="See [the gates](#feature-gates)."),
    ServerFlag("enable-distributed-tracing", "bool", "false", NEWER, WORKS, "Send traces to a collector.", note=_TRACING),
    ServerFlag("distributed-tracing-address", "string", "localhost:4317", NEWER, WORKS, "Address of the collector."),
    ServerFlag("distributed-tracing-service-name", "string", "etcd", NEWER, WORKS, "Name of the service in traces."),
    ServerFlag("distributed-tracing-instance-id", "string", "", NEWER, WORKS, "Id of this member in traces."),
    ServerFlag("distributed-tracing-sampling-rate", "int", "0", NEWER, WORKS, "Samples per million calls that have no trace context."),
    ServerFlag("discovery-endpoints", "strings", "", NEWER, WORKS, "Endpoints of the etcd cluster that helps members find each other.", key=NO_KEY),
    ServerFlag("discovery-token", "string", "", NEWER, WORKS, "Discovery token of the cluster to bootstrap.", key=NO_KEY),
    ServerFlag("discovery-dial-timeout", "duration", "2s", NEWER, WORKS, "Time to connect to the discovery service.", key=NO_KEY),
    ServerFlag("discovery-request-timeout", "duration", "5s", NEWER, WORKS, "Time for a request to the discovery service.", key=NO_KEY),
    ServerFlag("discovery-keepalive-time", "duration", "2s", NEWER, HARMLESS, "Time between two pings to the discovery service.", key=NO_KEY, note=_NO_PINGS),
    ServerFlag("discovery-keepalive-timeout", "duration", "6s", NEWER, HARMLESS, "Time to wait for the answer of such a ping.", key=NO_KEY, note=_NO_PINGS),
    ServerFlag("discovery-insecure-transport", "bool", "true", NEWER, WORKS, "Speak to the discovery service without TLS.", key=NO_KEY, note="A file for TLS, or an `https` endpoint, asks for TLS anyway, as in 3.6."),
    ServerFlag("discovery-insecure-skip-tls-verify", "bool", "false", NEWER, WORKS, "Do not check the discovery service's certificate.", key=NO_KEY),
    ServerFlag("discovery-cert", "string", "", NEWER, WORKS, "Certificate shown to the discovery service.", key=NO_KEY),
    ServerFlag("discovery-key", "string", "", NEWER, WORKS, "Key of that certificate.", key=NO_KEY),
    ServerFlag("discovery-cacert", "string", "", NEWER, WORKS, "Trusted CA for the discovery service.", key=NO_KEY),
    ServerFlag("discovery-user", "string", "", NEWER, WORKS, "User (and password) at the discovery service.", key=NO_KEY, note="`name:password` gives both; there is no prompt."),
    ServerFlag("discovery-password", "string", "", NEWER, WORKS, "Password at the discovery service.", key=NO_KEY),
    # --- Features that etcd does not have
    ServerFlag("behave-as", "select", "auto", OURS, WORKS, "Upstream version to behave as: '3.5', '3.6', '3.7', or 'auto' (the data directory's version, else the joined cluster's, else 3.5).", choices=BEHAVE_AS_CHOICES, note="See [upgrading](../operate/upgrading.md)."),
    ServerFlag("initial-root-password-file", "string", "", OURS, WORKS, "File whose first line is root's password. A new or restored cluster serves no client until authentication is on. An open cluster that has been in use stops the start.", note="The v2 API is then off, unless `--enable-v2` is given. See [authentication](../deploy/security.md#the-root-password)."),
    ServerFlag("trust-peer-network", "bool", "false", OURS, WORKS, "Declare that only members can reach the peer port, so it needs no certificates.", note="See [the peer port](../deploy/security.md#the-peer-port)."),
    ServerFlag("found-with-majority", "bool", "false", OURS, WORKS, "Bootstrap a new cluster once a majority of --initial-cluster answers, with upstream's cluster ID.", note="See [a new cluster](../operate/cluster.md#bootstrapping-a-cluster)."),
    ServerFlag("auto-join", "bool", "false", OURS, WORKS, "If this member has no data, bootstrap or join the cluster of --initial-cluster automatically.", note="See [auto-join](../operate/cluster.md#auto-join)."),
    ServerFlag("auto-join-user", "string", "", OURS, WORKS, "User with the root role for --auto-join's membership changes, if authentication is enabled."),
    ServerFlag("auto-join-password-file", "string", "", OURS, WORKS, "File whose first line is the password of --auto-join-user."),
    ServerFlag("auto-join-cert-file", "string", "", OURS, WORKS, "Client certificate for --auto-join (default: --client-cert-file, or --cert-file)."),
    ServerFlag("auto-join-key-file", "string", "", OURS, WORKS, "Key of --auto-join-cert-file."),
    ServerFlag("auto-join-trusted-ca-file", "string", "", OURS, WORKS, "CA that --auto-join trusts on other members' client ports (default: --trusted-ca-file, or the system's)."),
    ServerFlag("avoid-leadership", "bool", "false", OURS, WORKS, "Transfer leadership to an up-to-date voter that does not have this flag.", note="See [cluster](../operate/cluster.md)."),
    ServerFlag("slow-disk-handover", "duration", "0s", OURS, WORKS, "Transfer leadership if WAL write latency exceeds this for five seconds (0: never).", note="See [cluster](../operate/cluster.md)."),
    ServerFlag("reclaim-space-at-percent", "uint", "100", OURS, WORKS, "Drop the oldest history before the store reaches this percentage of its quota (0: keep all history).", note="The default holds only for a cluster whose history began after release 2.0.0. An older one needs the flag."),
    ServerFlag("memory-budget-bytes", "uint", "0", OURS, WORKS, "Memory for the requests and responses of all clients (0: a quarter of the cgroup's limit, or 1 GiB without one).", note="At least 16 MiB. See [limits](../start/limits.md#memory)."),
    ServerFlag("enable-dashboard", "select", "loopback", OURS, WORKS, "Serve the dashboard at /dashboard/ of the client port: 'false', 'loopback' (to this machine only) or 'true'.", choices=("false", "loopback", "true"), note="See [dashboard](../operate/monitoring.md#dashboard)."),
    ServerFlag("dashboard-changes-without-auth", "bool", "false", OURS, WORKS, "Allow remote dashboard users to make changes while authentication is disabled."),
    ServerFlag("audit-log", "string", "", OURS, WORKS, "File that gets one JSON line for each write, login and denied request.", note="See [traffic](../operate/traffic.md)."),
    ServerFlag("audit-log-reads", "bool", "false", OURS, WORKS, "Write reads, watches and lease renewals to the audit log, too."),
    ServerFlag("audit-log-max-megabytes", "uint", "100", OURS, WORKS, "Size at which the audit log is rotated (0: the default)."),
    ServerFlag("audit-log-max-backups", "uint", "10", OURS, WORKS, "Rotated audit logs that are kept (0: all)."),
    ServerFlag("client-limit-requests", "uint", "0", OURS, WORKS, "Rate limit per client on this member, in requests per second (0: no limit).", note="See [traffic](../operate/traffic.md)."),
    ServerFlag("client-limit-bytes", "uint", "0", OURS, WORKS, "Rate limit per client on this member, in request and response bytes per second (0: no limit)."),
    ServerFlag("client-limit-by", "select", "user", OURS, WORKS, "How rate limits identify a client: 'user' (falling back to certificate, then address) or 'address'.", choices=("user", "address")),
    ServerFlag("client-limit-exempt", "strings", "", OURS, WORKS, "Comma-separated users, certificate names and IP addresses exempt from rate limits."),
    # --- Unsafe
    ServerFlag("force-new-cluster", "bool", "false", UNSAFE, WORKS, "Force a new single-member cluster from this member's data."),
    ServerFlag("unsafe-no-fsync", "bool", "false", UNSAFE, WORKS, "Disable fsync. A crash then loses acknowledged writes."),
    # --- Not among the sections of the help text
    ServerFlag("config-file", "string", "", UNLISTED, WORKS, "YAML or JSON file to take the whole configuration from.", key=NO_KEY),
    ServerFlag("check", "bool", "false", UNLISTED, WORKS, "Tell whether a start would be refused, and exit.", key=NO_KEY, note="It has no variable. See [checking a start](../operate/troubleshooting.md#checking-a-start)."),
    ServerFlag("version", "bool", "false", UNLISTED, WORKS, "Print the version and exit.", key=NO_KEY),
    *(
        ServerFlag(name, "ignored", "", UNLISTED, HARMLESS, "A name of etcd 0.4.", key=NO_KEY, note="etcd ignores it too.")
        for name in (
            "cluster-active-size", "cluster-remove-delay", "cluster-sync-interval", "config", "force",
            "max-result-buffer", "max-retry-attempts", "peer-heartbeat-interval", "peer-election-timeout",
            "retry-interval", "snapshot", "v", "vv", "test.coverprofile", "test.outputdir",
        )
    ),
)

# Settings that have a key in the map client-transport-security, but no flag.
FILE_ONLY: Final = frozendict({flag.name: flag for flag in (
    ServerFlag("client-cert-allowed-cn", "string", "", SECURITY, WORKS, "Common names; a client certificate must have one of them.", key=NO_KEY),
    ServerFlag("client-skip-client-san-verification", "bool", "false", SECURITY, WORKS, "On the metrics port, do not compare addresses with certificates.", key=NO_KEY),
)})
# fmt: on

# Flags of the command itself, which are not settings of a member.
COMMAND_FLAGS: Final = frozenset({"check", "config-file", "version"})

BY_NAME: Final = frozendict({flag.name: flag for flag in FLAGS})


def setting_flags() -> tuple[ServerFlag, ...]:
    """Return the flags that set a field of Config."""
    return tuple(flag for flag in FLAGS if flag.kind != "ignored" and flag.name not in COMMAND_FLAGS)
