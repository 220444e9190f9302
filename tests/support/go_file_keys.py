"""Every key that Go's etcd 3.5, 3.6 or 3.7 reads from a configuration file, and what it means.

A key in a map is written as a path. tests/compat/flags/test_file_keys_real.py compares this table with Go's source.
"""

from typing import Final

# These have the name of their flag.
FLAG_NAMES: Final = """
name data-dir wal-dir snapshot-count snapshot-catchup-entries max-snapshots max-wals heartbeat-interval election-timeout
initial-election-tick-advance backend-batch-interval backend-batch-limit backend-bbolt-freelist-type quota-backend-bytes
max-txn-ops max-request-bytes max-concurrent-streams self-signed-cert-validity cipher-suites tls-min-version
tls-max-version initial-cluster-state discovery-srv discovery-srv-name discovery-proxy discovery discovery-fallback
initial-cluster initial-cluster-token strict-reconfig-check enable-v2 v2-deprecation auto-compaction-mode
auto-compaction-retention grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout pre-vote auth-token
bcrypt-cost auth-token-ttl force-new-cluster enable-pprof metrics logger log-level log-format log-outputs
enable-log-rotation log-rotation-config-json enable-grpc-gateway unsafe-no-fsync cors host-whitelist feature-gates
listen-peer-urls listen-client-urls listen-client-http-urls listen-metrics-urls initial-advertise-peer-urls
advertise-client-urls proxy proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout
proxy-read-timeout corrupt-check-time compact-hash-check-time compaction-batch-limit compaction-sleep-interval
watch-progress-notify-interval warning-apply-duration warning-unary-request-duration
bootstrap-defrag-threshold-megabytes max-learners downgrade-check-time memory-mlock
enable-distributed-tracing distributed-tracing-address
distributed-tracing-service-name distributed-tracing-instance-id distributed-tracing-sampling-rate
experimental-initial-corrupt-check experimental-corrupt-check-time experimental-compact-hash-check-enabled
experimental-compact-hash-check-time experimental-enable-v2v3 experimental-enable-lease-checkpoint
experimental-enable-lease-checkpoint-persist experimental-compaction-batch-limit experimental-compaction-sleep-interval
experimental-watch-progress-notify-interval experimental-warning-apply-duration
experimental-warning-unary-request-duration experimental-bootstrap-defrag-threshold-megabytes
experimental-enable-distributed-tracing experimental-distributed-tracing-address
experimental-distributed-tracing-service-name experimental-distributed-tracing-instance-id
experimental-distributed-tracing-sampling-rate experimental-peer-skip-client-san-verification
experimental-downgrade-check-time experimental-memory-mlock experimental-txn-mode-write-with-shared-buffer
experimental-stop-grpc-service-on-defrag
""".split()

_CLIENT, _PEER, _DISCOVERY = "client-transport-security", "peer-transport-security", "discovery-config.client"

# key: (a value, the field of Config, its value)
OTHER_NAMES: Final = {
    "experimental-snapshot-catch-up-entries": (7, "snapshot_catchup_entries", 7),
    "socket-options.reuse-port": (True, "socket_reuse_port", True),
    "socket-options.reuse-address": (True, "socket_reuse_address", True),
    f"{_CLIENT}.cert-file": ("a", "cert_file", "a"),
    f"{_CLIENT}.key-file": ("a", "key_file", "a"),
    f"{_CLIENT}.client-cert-file": ("a", "client_cert_file", "a"),
    f"{_CLIENT}.client-key-file": ("a", "client_key_file", "a"),
    f"{_CLIENT}.client-cert-auth": (True, "client_cert_auth", True),
    f"{_CLIENT}.trusted-ca-file": ("a", "trusted_ca_file", "a"),
    f"{_CLIENT}.auto-tls": (True, "auto_tls", True),
    f"{_CLIENT}.allowed-cn": (["a", "b,c"], "client_cert_allowed_cn", ("a", "b,c")),
    f"{_CLIENT}.allowed-hostname": (["a"], "client_cert_allowed_hostname", ("a",)),
    f"{_CLIENT}.skip-client-san-verification": (True, "client_skip_client_san_verification", True),
    f"{_PEER}.cert-file": ("a", "peer_cert_file", "a"),
    f"{_PEER}.key-file": ("a", "peer_key_file", "a"),
    f"{_PEER}.client-cert-file": ("a", "peer_client_cert_file", "a"),
    f"{_PEER}.client-key-file": ("a", "peer_client_key_file", "a"),
    f"{_PEER}.client-cert-auth": (True, "peer_client_cert_auth", True),
    f"{_PEER}.trusted-ca-file": ("a", "peer_trusted_ca_file", "a"),
    f"{_PEER}.auto-tls": (True, "peer_auto_tls", True),
    f"{_PEER}.allowed-cn": (["a"], "peer_cert_allowed_cn", ("a",)),
    f"{_PEER}.allowed-hostname": (["a"], "peer_cert_allowed_hostname", ("a",)),
    f"{_PEER}.skip-client-san-verification": (True, "peer_skip_client_san_verification", True),
    "discovery-config.token": ("a", "discovery_token", "a"),
    f"{_DISCOVERY}.endpoints": (["a:1", "b:1"], "discovery_endpoints", ("a:1", "b:1")),
    f"{_DISCOVERY}.request-timeout": (7 * 10**9, "discovery_request_timeout_seconds", 7.0),
    f"{_DISCOVERY}.dial-timeout": (7 * 10**9, "discovery_dial_timeout_seconds", 7.0),
    f"{_DISCOVERY}.keepalive-time": (7 * 10**9, "discovery_keepalive_time_seconds", 7.0),
    f"{_DISCOVERY}.keepalive-timeout": (7 * 10**9, "discovery_keepalive_timeout_seconds", 7.0),
    f"{_DISCOVERY}.secure.cert": ("a", "discovery_cert", "a"),
    f"{_DISCOVERY}.secure.key": ("a", "discovery_key", "a"),
    f"{_DISCOVERY}.secure.cacert": ("a", "discovery_cacert", "a"),
    f"{_DISCOVERY}.secure.insecure-transport": (False, "discovery_insecure_transport", False),
    f"{_DISCOVERY}.secure.insecure-skip-tls-verify": (True, "discovery_insecure_skip_tls_verify", True),
    f"{_DISCOVERY}.auth.username": ("a", "discovery_user", "a"),
    f"{_DISCOVERY}.auth.password": (1234, "discovery_password", "1234"),
    "ClientTLSInfo.CRLFile": ("a", "client_crl_file", "a"),
    "PeerTLSInfo.CRLFile": ("a", "peer_crl_file", "a"),
}

# These stop the start. Those with capitals are fields without a JSON name, which Go's decoder fills nevertheless.
REFUSED: Final = [
    *(f"{_DISCOVERY}.{key}" for key in ("max-request-bytes", "max-recv-bytes", "secure.server-name", "auth.token")),
    *"""grpc-additional-server-options ListenPeerUrls ListenClientUrls ListenClientHttpUrls ListenMetricsUrls
    AdvertisePeerUrls AdvertiseClientUrls CORS HostWhitelist ServerFeatureGate FlagsExplicitlySet
    PeerAutoTLS""".split(),
    *(
        f"{side}.{field}"
        for side in ("ClientTLSInfo", "PeerTLSInfo")
        for field in """CertFile KeyFile ClientCertFile ClientKeyFile TrustedCAFile ClientCertAuth InsecureSkipVerify
        SkipClientSANVerify ServerName CipherSuites MinVersion MaxVersion AllowedCN AllowedHostname AllowedCNs
        AllowedHostnames Logger EmptyCN LocalAddr""".split()
    ),
]

# Go's etcd overwrites these after it has read them, or never uses them. They cause a warning.
WITHOUT_EFFECT: Final = ["ClientAutoTLS", "Fallback"]


def nested(key: str, value: object) -> object:
    """Return the document that sets one key."""
    for name in reversed(key.split(".")):
        value = {name: value}
    return value
