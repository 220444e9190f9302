"""Checks a Config, with etcd's error texts in etcd's order.

    check_config   before anything is touched: `failed to verify flags`, exit 1
    check_start    before the data directory is touched: `failed to start etcd`, exit 1

Upstream: embed.Config.Validate and the checks spread over embed.StartEtcd.
"""

from typing import Final

from etcdkit.base.go.duration import format_duration
from etcdkit.base.go.urls import UrlError, check_bind_urls, check_host_urls, parse_url
from etcdkit.base.host.memory_limit import BUDGET_BYTES_MIN
from etcdkit.base.log import silent_logger
from etcdkit.embed.settings.compaction_retention import MODES, read_compaction_retention
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import AdvertiseUrlsUnset, ConfigError, StartError
from etcdkit.embed.settings.initial_cluster import parse_initial_cluster
from etcdkit.embed.settings.protection import check_protection
from etcdkit.state.auth.token_options import TokenOptionsError, make_tokens
from etcdkit.transport.tls.ciphers import find_unknown_suite

# Upstream's maxElectionMs: longer than any useful election timeout.
ELECTION_TIMEOUT_MS_MAX: Final = 50_000
HEARTBEATS_PER_ELECTION_MIN: Final = 5
SAMPLING_RATE_MAX: Final = 1_000_000
TLS_VERSIONS: Final = ("", "TLS1.2", "TLS1.3")


def check_config(config: Config) -> None:
    """Raise ConfigError if a setting is invalid or contradicts another one."""
    _check_urls(config)
    _check_bootstrap_choice(config)
    _check_timeouts(config)
    # etcd checks this after the others, because a proxy does not need it.
    if config.listen_client_urls and not config.advertise_client_urls:
        raise AdvertiseUrlsUnset
    if config.auto_compaction_mode not in MODES:
        raise ConfigError(f'unknown auto-compaction-mode "{config.auto_compaction_mode}"')
    if config.slow_disk_handover_seconds < 0:
        shown = format_duration(config.slow_disk_handover_seconds)
        raise ConfigError(f"--slow-disk-handover must not be negative (set to {shown})")
    if config.audit_log_reads and not config.audit_log:
        raise ConfigError("--audit-log-reads requires --audit-log")
    if config.budget_bytes < BUDGET_BYTES_MIN:
        raise ConfigError(
            f"--memory-budget-bytes must be 0 or at least {BUDGET_BYTES_MIN} (set to {config.budget_bytes})"
        )
    if config.reclaim_space_at_percent > 100:
        raise ConfigError(f"--reclaim-space-at-percent must be at most 100 (set to {config.reclaim_space_at_percent})")
    if config.enable_lease_checkpoint_persist and not config.enable_lease_checkpoint:
        if config.feature_gates:
            raise ConfigError(
                "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint"
            )
        raise ConfigError(
            "setting experimental-enable-lease-checkpoint-persist requires experimental-enable-lease-checkpoint"
        )
    if config.compact_hash_check_time_seconds <= 0:
        shown = format_duration(config.compact_hash_check_time_seconds)
        raise ConfigError(f"--experimental-compact-hash-check-time must be >0 (set to {shown})")
    _check_tls_versions(config)
    if config.enable_distributed_tracing:
        _check_sampling_rate(config.distributed_tracing_sampling_rate)


def _check_sampling_rate(rate: int) -> None:
    if not 0 <= rate <= SAMPLING_RATE_MAX:
        wanted = "positive" if rate < 0 else f"less than {SAMPLING_RATE_MAX}"
        # Upstream's text, with its spelling.
        raise ConfigError(f"distributed tracing configurition is not valid: (tracing sampling rate must be {wanted})")


def _check_urls(config: Config) -> None:
    try:
        check_bind_urls(config.listen_peer_urls)
        check_bind_urls(config.listen_client_urls)
        check_bind_urls(config.listen_client_http_urls)
        check_bind_urls(config.listen_metrics_urls)
    except UrlError as error:
        raise ConfigError(str(error)) from None
    for flag, urls in (
        ("initial-advertise-peer-urls", config.initial_advertise_peer_urls),
        ("advertise-client-urls", config.advertise_client_urls),
    ):
        try:
            check_host_urls(urls)
        except UrlError as error:
            raise ConfigError(f'--{flag} "{",".join(urls)}" must be "host:port" ({error})') from None


def _check_bootstrap_choice(config: Config) -> None:
    if config.initial_cluster_state not in ("new", "existing"):
        raise ConfigError(f'unexpected clusterState "{config.initial_cluster_state}"')
    ways = (config.discovery, config.initial_cluster, config.discovery_srv, config.discovery_endpoints)
    if sum(map(bool, ways)) > 1:
        raise ConfigError(
            "multiple discovery or bootstrap flags are set. "
            'Choose one of "initial-cluster", "discovery" or "discovery-srv"'
        )
    _check_discovery(config)
    _check_auto_join(config)


def _check_auto_join(config: Config) -> None:
    if config.auto_join and (config.is_discovered or config.proxy != "off"):
        raise ConfigError("--auto-join needs --initial-cluster; it does not work with discovery or --proxy")
    if config.auto_join and config.found_with_majority:
        raise ConfigError("--found-with-majority does not work with --auto-join, which needs every member's answer")
    if bool(config.auto_join_user) != bool(config.auto_join_password_file):
        raise ConfigError("both --auto-join-user and --auto-join-password-file must be set")
    if ":" in config.auto_join_user:
        raise ConfigError("--auto-join-user takes only a name; the password belongs in --auto-join-password-file")
    if bool(config.auto_join_cert_file) != bool(config.auto_join_key_file):
        raise ConfigError("both --auto-join-cert-file and --auto-join-key-file must be set")


def _check_discovery(config: Config) -> None:
    """Check the settings for discovery by endpoints, as in 3.6; 3.5 does not have it."""
    if config.discovery_proxy and (config.discovery_endpoints or config.discovery_token):
        raise ConfigError(
            "both v2 discovery settings (discovery, discovery-proxy) and v3 discovery settings (discovery-token, "
            "discovery-endpoints, discovery-cert, discovery-key, discovery-cacert, discovery-user, "
            "discovery-password) are set"
        )
    if bool(config.discovery_token) != bool(config.discovery_endpoints):
        raise ConfigError("both --discovery-token and --discovery-endpoints must be set")
    if any(not endpoint.strip() for endpoint in config.discovery_endpoints):
        raise ConfigError("--discovery-endpoints must not contain empty endpoints")


def _check_timeouts(config: Config) -> None:
    heartbeat, election = config.heartbeat_interval_ms, config.election_timeout_ms
    if heartbeat == 0:
        raise ConfigError(f"--heartbeat-interval must be >0 (set to {heartbeat}ms)")
    if election == 0:
        raise ConfigError(f"--election-timeout must be >0 (set to {election}ms)")
    if HEARTBEATS_PER_ELECTION_MIN * heartbeat > election:
        raise ConfigError(
            f"--election-timeout[{election}ms] should be at least as {HEARTBEATS_PER_ELECTION_MIN} times as "
            f"--heartbeat-interval[{heartbeat}ms]"
        )
    if election > ELECTION_TIMEOUT_MS_MAX:
        raise ConfigError(
            f"--election-timeout[{election}ms] is too long, and should be set less than {ELECTION_TIMEOUT_MS_MAX}ms"
        )


def _check_tls_versions(config: Config) -> None:
    lowest, highest = config.tls_min_version, config.tls_max_version
    for version in (lowest, highest):
        if version not in TLS_VERSIONS:
            raise ConfigError(f'unexpected TLS version "{version}" (must be one of: TLS1.2, TLS1.3)')
    if highest and lowest > highest:
        raise ConfigError(f"min version ({lowest}) is greater than max version ({highest})")
    if lowest == "TLS1.3" and config.cipher_suites:
        raise ConfigError("cipher suites cannot be configured when only TLS1.3 is enabled")


def check_start(config: Config) -> None:
    """Raise StartError if the settings are valid, but cannot work together."""
    unknown = find_unknown_suite(config.cipher_suites)
    if unknown is not None:
        raise StartError(f'unexpected TLS cipher suite "{unknown}"')
    for text in config.listen_peer_urls:
        url = parse_url(text)
        if url.is_secure and not (config.peer_cert_file or config.peer_key_file or config.peer_auto_tls):
            raise StartError(f"cannot listen on TLS for {url.address}: KeyFile and CertFile are not presented")
    for text in (*config.listen_client_urls, *config.listen_client_http_urls):
        if parse_url(text).is_secure and not (config.cert_file or config.key_file or config.auto_tls):
            raise StartError(
                f"TLS key/cert (--cert-file, --key-file) must be provided for client url {text} with HTTPS scheme"
            )
    shared = {parse_url(text).address for text in config.listen_client_urls}
    for text in config.listen_client_http_urls:
        if parse_url(text).address in shared:
            raise StartError(
                f"cannot bind both --client-listen-urls and --client-listen-http-urls on the same url {text}"
            )
    has_certificate = bool(config.cert_file or config.key_file or config.auto_tls)
    if not has_certificate and any(parse_url(text).is_secure for text in config.listen_metrics_urls):
        raise StartError("client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url")
    if not config.is_discovered:
        parse_initial_cluster(config.initial_cluster)
    check_server_settings(config)


def check_server_settings(config: Config) -> None:
    """Raise StartError for settings that would leave a port open, or fail only after the store is converted."""
    read_compaction_retention(config)
    _check_auth_token(config.auth_token)
    check_protection(config)


def _check_auth_token(text: str) -> None:
    try:
        make_tokens(text, ttl_seconds=0, clock=lambda: 0.0, log=silent_logger())
    except TokenOptionsError as error:
        raise StartError(f"{error} ({error.detail})" if error.detail else str(error)) from None
