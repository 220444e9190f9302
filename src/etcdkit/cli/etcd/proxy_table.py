"""Flags of `etcd gateway start` and `etcd grpc-proxy start`, with etcd's texts.

Upstream: server/etcdmain/gateway.go, grpc_proxy.go.
"""

# ruff: noqa: E501
from typing import Final

from etcdkit.cli.common.flags import BOOL, DURATION, INT, STRING, STRINGS, UINT, UINT32, CommandFlag

GATEWAY_DETAILS: Final = """\
Connections go to the endpoints in turn. One that does not answer within 5 seconds is skipped, and tried
again every --retry-delay (0: five minutes). With no reachable endpoint, new connections are closed.

With --discovery-srv, the reachable records with the lowest priority number are used, by their weights.
--insecure-discovery also allows http records, and endpoints that are not up yet.

With --trusted-ca-file, an https endpoint is verified before each connection. Its certificate must match
the discovery domain or, without discovery, its host. That fails if the member requires client
certificates and supports only TLS 1.2."""

GRPC_PROXY_DETAILS: Final = """\
A shared watch moves to another member if its own crashes, or hangs for 30 seconds. If the client's token
has expired by then, or while the watch was paused for a slow client, the client gets Unavailable, and
must log in and watch again. A watch's option `fragment` is ignored. If the watches of a stream are at
different revisions, each gets its own response to a progress request.

--namespace does not apply to locks and elections. The certificate in --cert must have no common name.

`member list` shows the proxies that are registered under --resolver-prefix, or the members if
--advertise-client-url is empty. With --endpoints-auto-sync-interval, the proxy follows the member list.
If no listed member answers, it asks --endpoints for a new list.

/health and /metrics describe a member. /proxy/health and /proxy/metrics describe the proxy.

The proxy has a member's default memory budget, and a cache of a quarter of that size. Events and the
responses to writes count only once they have arrived. The budget has no metrics."""

GATEWAY_FLAGS: Final = (
    CommandFlag("listen-addr", STRING, "127.0.0.1:23790", "listen address"),
    CommandFlag("discovery-srv", STRING, "", "DNS domain used to bootstrap initial cluster"),
    CommandFlag("discovery-srv-name", STRING, "", "service name to query when using DNS discovery"),
    CommandFlag("insecure-discovery", BOOL, "false", "accept insecure SRV records"),
    CommandFlag(
        "trusted-ca-file",
        STRING,
        "",
        "path to the client server TLS CA file for verifying the discovered endpoints when discovery-srv is provided.",
    ),
    CommandFlag("endpoints", STRINGS, "127.0.0.1:2379", "comma separated etcd cluster endpoints"),
    CommandFlag("retry-delay", DURATION, "1m0s", "duration of delay before retrying failed endpoints"),
)

GRPC_PROXY_FLAGS: Final = (
    CommandFlag(
        "advertise-client-url", STRING, "127.0.0.1:23790", "advertise address to register (must be reachable by client)"
    ),
    CommandFlag("auto-tls", BOOL, "false", "proxy TLS using generated certificates"),
    CommandFlag("cacert", STRING, "", "verify certificates of TLS-enabled secure etcd servers using this CA bundle"),
    CommandFlag("cert", STRING, "", "identify secure connections with etcd servers using this TLS certificate file"),
    CommandFlag("cert-file", STRING, "", "identify secure connections to the proxy using this TLS certificate file"),
    CommandFlag("client-crl-file", STRING, "", "proxy client certificate revocation list file."),
    CommandFlag("data-dir", STRING, "default.proxy", "Data directory for persistent data"),
    CommandFlag("debug", BOOL, "false", "Enable debug-level logging for grpc-proxy."),
    # etcd's default is 0, with which the watches at a member that hangs stay silent.
    CommandFlag(
        "dial-keepalive-time", DURATION, "10s", "keepalive time for client(grpc-proxy) connections (0 to disable)."
    ),
    CommandFlag(
        "dial-keepalive-timeout", DURATION, "20s", "keepalive timeout for client(grpc-proxy) connections (default 20s)."
    ),
    CommandFlag("discovery-srv", STRING, "", "domain name to query for SRV records describing cluster endpoints"),
    CommandFlag("discovery-srv-name", STRING, "", "service name to query when using DNS discovery"),
    CommandFlag(
        "enable-pprof",
        BOOL,
        "false",
        'Enable runtime profiling data via HTTP server. Address is at client URL + "/debug/pprof/"',
    ),
    CommandFlag("endpoints", STRINGS, "127.0.0.1:2379", "comma separated etcd cluster endpoints"),
    CommandFlag(
        "endpoints-auto-sync-interval", DURATION, "0s", "etcd endpoints auto sync interval (disabled by default)"
    ),
    CommandFlag("experimental-enable-grpc-logging", BOOL, "false", "ignored: requests and responses are not logged"),
    CommandFlag(
        "experimental-leasing-prefix", STRING, "", "leasing metadata prefix for disconnected linearized reads."
    ),
    CommandFlag(
        "experimental-serializable-ordering",
        BOOL,
        "false",
        "Ensure serializable reads have monotonically increasing store revisions across endpoints.",
    ),
    CommandFlag(
        "grpc-keepalive-interval",
        DURATION,
        "2h0m0s",
        "Frequency duration of server-to-client ping to check if a connection is alive (0 to disable).",
    ),
    CommandFlag(
        "grpc-keepalive-min-time",
        DURATION,
        "5s",
        "Minimum interval duration that a client should wait before pinging proxy.",
    ),
    CommandFlag(
        "grpc-keepalive-timeout",
        DURATION,
        "20s",
        "Additional duration of wait before closing a non-responsive connection (0 to disable).",
    ),
    CommandFlag("insecure-discovery", BOOL, "false", "accept insecure SRV records"),
    CommandFlag(
        "insecure-skip-tls-verify",
        BOOL,
        "false",
        "skip authentication of etcd server TLS certificates (CAUTION: this option should be enabled only for testing purposes)",
    ),
    CommandFlag("key", STRING, "", "identify secure connections with etcd servers using this TLS key file"),
    CommandFlag("key-file", STRING, "", "identify secure connections to the proxy using this TLS key file"),
    CommandFlag("listen-addr", STRING, "127.0.0.1:23790", "listen address"),
    CommandFlag(
        "listen-cipher-suites",
        STRINGS,
        "",
        "Comma-separated list of supported TLS cipher suites between client/proxy (empty will be auto-populated by Go).",
    ),
    CommandFlag(
        "max-concurrent-streams",
        UINT32,
        "4294967295",
        "Maximum concurrent streams that each client can open at a time.",
    ),
    CommandFlag(
        "max-recv-bytes", INT, "2147483647", "message receive limits in bytes (default value is math.MaxInt32)"
    ),
    CommandFlag("max-send-bytes", INT, "1572864", "message send limits in bytes (default value is 1.5 MiB)"),
    CommandFlag("metrics-addr", STRING, "", "listen for endpoint /metrics requests on an additional interface"),
    CommandFlag("namespace", STRING, "", "string to prefix to all keys for namespacing requests"),
    CommandFlag(
        "permit-without-stream",
        BOOL,
        "false",
        "Enable client(grpc-proxy) to send keepalive pings even with no active RPCs.",
    ),
    CommandFlag(
        "resolver-prefix",
        STRING,
        "",
        "prefix to use for registering proxy (must be shared with other grpc-proxy members)",
    ),
    CommandFlag("resolver-ttl", INT, "0", "specify TTL, in seconds, when registering proxy endpoints"),
    CommandFlag("self-signed-cert-validity", UINT, "1", "The validity period of the proxy certificates, unit is year"),
    CommandFlag(
        "tls-max-version",
        STRING,
        "",
        "Maximum TLS version supported by grpc proxy. Possible values: TLS1.2, TLS1.3 (empty defers to Go).",
    ),
    CommandFlag(
        "tls-min-version",
        STRING,
        "TLS1.2",
        "Minimum TLS version supported by grpc proxy. Possible values: TLS1.2, TLS1.3.",
    ),
    CommandFlag("trusted-ca-file", STRING, "", "verify certificates of TLS-enabled secure proxy using this CA bundle"),
)
