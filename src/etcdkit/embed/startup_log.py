"""Start-up log: a member's settings, in the same messages and fields as etcd's.

Upstream: embed.StartEtcd and embed.print.
"""

import logging
import os
import sys

import google_crc32c

from etcdkit.base.display.passwords import hide_url_password
from etcdkit.base.go.urls import Url
from etcdkit.base.host import system
from etcdkit.base.log import Duration, log_info, log_warn
from etcdkit.base.version import GIT_SHA, RELEASE
from etcdkit.embed.dashboard_url import find_dashboard_url
from etcdkit.embed.settings.compaction_retention import find_retention_doubt, read_compaction_retention
from etcdkit.embed.settings.config import Config
from etcdkit.transport.http2.warning import warn_if_on_h2


def log_listeners(log: logging.Logger, config: Config) -> None:
    log_info(log, "configuring peer listeners", listen_peer_urls=config.listen_peer_urls)
    log_info(log, "configuring client listeners", listen_client_urls=config.listen_client_urls)


def log_starting(log: logging.Logger, config: Config, *, member_initialized: bool) -> None:
    """Log the important settings, once per start."""
    log_info(
        log,
        "starting an etcd server",
        etcd_version=config.behavior.version,
        git_sha=GIT_SHA,
        etcdkit_release=RELEASE,
        python_version=sys.version.split()[0],
        python_os=sys.platform,
        python_arch=os.uname().machine,
        max_cpu_set=system.count_usable_cores(),
        max_cpu_available=os.cpu_count(),
        member_initialized=member_initialized,
        **_own_settings(config),
        **_cluster_settings(config),
    )
    warn_if_on_h2(log)
    if doubt := find_retention_doubt(config):
        log_warn(log, doubt)
    if google_crc32c.implementation == "python":
        log_warn(
            log,
            "CRC-32C runs in pure Python; writes, snapshots and starts are much slower",
            advice="use a Python for which google-crc32c has a compiled wheel, or build that package with libcrc32c",
        )


def _own_settings(config: Config) -> dict[str, object]:
    return {
        "name": config.name,
        "data-dir": str(config.data_path),
        "wal-dir": config.wal_dir,
        "wal-dir-dedicated": config.wal_dir,
        "member-dir": str(config.member_path),
        "force-new-cluster": config.force_new_cluster,
        "heartbeat-interval": Duration(config.heartbeat_interval_ms / 1_000),
        "election-timeout": Duration(config.election_timeout_ms / 1_000),
        "initial-election-tick-advance": config.initial_election_tick_advance,
        "snapshot-count": config.entries_per_snapshot,
        "max-wals": config.max_wals,
        "max-snapshots": config.max_snapshots,
        "snapshot-catchup-entries": config.snapshot_catchup_entries,
        "memory-budget-bytes": config.budget_bytes,
    }


def _cluster_settings(config: Config) -> dict[str, object]:
    compaction = read_compaction_retention(config)
    retention = compaction.period_seconds or compaction.revisions / 1e9
    return {
        "initial-advertise-peer-urls": config.initial_advertise_peer_urls,
        "listen-peer-urls": config.listen_peer_urls,
        "advertise-client-urls": config.advertise_client_urls,
        "listen-client-urls": config.listen_client_urls,
        "listen-metrics-urls": config.listen_metrics_urls,
        "cors": config.cors,
        "host-whitelist": config.host_whitelist,
        "initial-cluster": config.initial_cluster,
        "initial-cluster-state": config.initial_cluster_state,
        "initial-cluster-token": config.initial_cluster_token,
        "quota-size-bytes": config.quota_bytes,
        "pre-vote": config.pre_vote,
        "initial-corrupt-check": config.initial_corrupt_check,
        "corrupt-check-time-interval": Duration(config.corrupt_check_time_seconds),
        "compact-check-time-enabled": config.compact_hash_check_enabled,
        "compact-check-time-interval": Duration(config.compact_hash_check_time_seconds),
        "auto-compaction-mode": config.auto_compaction_mode,
        "auto-compaction-retention": Duration(retention),
        "auto-compaction-interval": Duration(retention),
        "discovery-url": hide_url_password(config.discovery),
        "discovery-proxy": hide_url_password(config.discovery_proxy),
        "downgrade-check-interval": Duration(config.downgrade_check_time_seconds),
    }


def log_serving(log: logging.Logger, config: Config, *, local_member_id: str) -> None:
    """Log that the listeners are open."""
    log_info(
        log,
        "now serving peer/client/metrics",
        local_member_id=local_member_id,
        initial_advertise_peer_urls=config.initial_advertise_peer_urls,
        listen_peer_urls=config.listen_peer_urls,
        advertise_client_urls=config.advertise_client_urls,
        listen_client_urls=config.listen_client_urls,
        listen_metrics_urls=config.listen_metrics_urls,
    )


def log_dashboard(log: logging.Logger, config: Config, url: Url, port: int) -> None:
    """Log the dashboard's address at a listener for HTTP, if a browser on this machine can open it there."""
    if dashboard_url := find_dashboard_url(config, url, port):
        log_info(log, "serving the dashboard", url=dashboard_url)


def log_closing(log: logging.Logger, config: Config) -> None:
    _log_end(log, config, "closing etcd server")


def log_closed(log: logging.Logger, config: Config) -> None:
    _log_end(log, config, "closed etcd server")


def _log_end(log: logging.Logger, config: Config, message: str) -> None:
    log_info(
        log,
        message,
        name=config.name,
        data_dir=str(config.data_path),
        advertise_peer_urls=config.initial_advertise_peer_urls,
        advertise_client_urls=config.advertise_client_urls,
    )
