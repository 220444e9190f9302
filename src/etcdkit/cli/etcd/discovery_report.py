"""Messages and advice for a failed discovery.

Upstream: etcdmain.startEtcdOrProxyV2.
"""

import logging

from etcdkit.base.display.passwords import hide_url_password
from etcdkit.base.log import log_warn
from etcdkit.embed.discovery.attempts import DUPLICATE_ID, DUPLICATE_NAME, FULL
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import DiscoveryFailed


def log_discovery_failed(log: logging.Logger, config: Config, error: DiscoveryFailed) -> None:
    token = {"discovery-token": hide_url_password(error.token)}
    if error.reason != FULL:
        log_warn(log, "failed to start etcd", error=error)
    if error.reason == DUPLICATE_ID:
        text = "member has been registered with discovery service"
        log_warn(log, text, name=config.name, **token, error=error.reason)
        log_warn(log, "but could not find valid cluster configuration", data_dir=config.data_dir)
        log_warn(log, "check data dir if previous bootstrap succeeded")
        log_warn(log, "or use a new discovery token if previous bootstrap failed")
        return
    if error.reason == DUPLICATE_NAME:
        text = "member with duplicated name has already been registered"
        log_warn(log, text, **token, error=error.reason)
        log_warn(log, "cURL the discovery token URL for details")
    else:
        log_warn(log, "failed to bootstrap; discovery token was already used", **token, error=error)
    log_warn(log, "do not reuse discovery token; generate a new one to bootstrap a cluster")
