"""The three plain lines with which a member ends its start, if standard error is a terminal. No log contains them."""

import logging
import os
import shlex
from collections.abc import Sequence

from etcdkit.base.go.text import to_bytes
from etcdkit.base.go.urls import parse_url
from etcdkit.base.log import write_beside_log
from etcdkit.base.log.output import STDERR, StreamOutput
from etcdkit.embed.etcd import Etcd
from etcdkit.embed.settings.config import CLIENT_URL_DEFAULT, Config


def greet(log: logging.Logger, etcd: Etcd) -> None:
    if os.isatty(STDERR):
        write_beside_log(log, to_bytes(greeting_text(etcd.config, etcd.dashboard_urls)), StreamOutput(STDERR))


def greeting_text(config: Config, dashboard_urls: Sequence[str]) -> str:
    # The advertised URL, because a certificate is made for that name.
    endpoint = (config.advertise_client_urls or config.listen_client_urls)[0]
    etcdctl = shlex.join(_etcdctl(config, endpoint))
    dashboard = dashboard_urls[0] if dashboard_urls else f"run {etcdctl} dashboard"
    return f"etcdkit is ready at {endpoint}\nDashboard: {dashboard}\nTry: {etcdctl} put greeting hello\n"


def _etcdctl(config: Config, endpoint: str) -> list[str]:
    """Return the words with which etcdctl reaches the member. Only the user knows the files of a client."""
    words = ["etcdctl"]
    if endpoint != CLIENT_URL_DEFAULT:
        words.append(f"--endpoints={endpoint}")
    if parse_url(endpoint).is_secure:
        words.append("--cacert=FILE" if config.cert_file else "--insecure-skip-tls-verify")  # else --auto-tls
        if config.client_cert_auth or config.trusted_ca_file:
            words += ["--cert=FILE", "--key=FILE"]
    if config.initial_root_password_file:
        words.append("--user=root")
    return words
