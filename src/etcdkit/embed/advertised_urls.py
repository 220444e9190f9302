"""Warns about an advertised client URL that cannot lead a client to this member. Upstream accepts it in silence."""

import logging

from etcdkit.base.go.urls import is_unspecified
from etcdkit.base.log import log_warn
from etcdkit.embed.settings.config import Config


def warn_of_unspecified_urls(log: logging.Logger, config: Config) -> None:
    if unspecified := [url for url in config.advertise_client_urls if is_unspecified(url)]:
        log_warn(
            log,
            "an advertised client URL leads each client to its own machine",
            advertise_client_urls=unspecified,
            advice="advertise an address of this member; otherwise health checks with --cluster may ask another one",
        )
