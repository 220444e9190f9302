"""Merges the settings of all sources into a Config: precedence, defaults, and settings that depend on others.

    file         the file alone, if --config-file or ETCD_CONFIG_FILE names one
    otherwise    command line, then ETCD_* variables, then defaults

Dependencies:
  * listen-client-urls without advertise-client-urls leaves the latter empty, which `validate` refuses (not if the
    settings come from a file, or may be those of a v2 proxy);
  * any kind of discovery without initial-cluster leaves the latter empty;
  * a name alone means a cluster that consists of that member (see `with_default_cluster`).
"""

import dataclasses
from typing import Any, Final

from etcdkit.base.go.urls import Url, parse_url
from etcdkit.embed.settings.config import (
    CLIENT_URL_DEFAULT,
    INITIAL_CLUSTER_DEFAULT,
    PEER_URL_DEFAULT,
    Config,
)
from etcdkit.embed.settings.default_host import find_default_host
from etcdkit.embed.settings.errors import ConfigError
from etcdkit.embed.settings.feature_gates import GATES, format_gates, parse_gates
from etcdkit.embed.settings.flag_table import BY_NAME, COMMAND_FLAGS, FILE_ONLY
from etcdkit.embed.settings.flags import ParsedServerFlags
from etcdkit.server.settings import NAME_DEFAULT

_FIELDS: Final = {name: flag.config_field for name, flag in (BY_NAME | FILE_ONLY).items()}


def config_of_flags(parsed: ParsedServerFlags) -> Config:
    """Return the settings of the command line and the ETCD_* variables."""
    config = _config_of(parsed)
    given = parsed.values
    if "listen-client-urls" in given and "advertise-client-urls" not in given and not config.may_be_proxy:
        config = dataclasses.replace(config, advertise_client_urls=())
    has_discovery = config.has_discovery_service or bool(config.discovery_srv or config.discovery_srv_name)
    if has_discovery and "initial-cluster" not in given:
        config = dataclasses.replace(config, initial_cluster="")
    return config


def config_of_file(parsed: ParsedServerFlags) -> Config:
    """Return the settings of a configuration file."""
    config = _config_of(parsed)
    has_discovery = config.has_discovery_service or bool(config.discovery_srv)
    if has_discovery and config.initial_cluster == INITIAL_CLUSTER_DEFAULT:
        config = dataclasses.replace(config, initial_cluster="")
    return dataclasses.replace(config, self_signed_cert_validity_years=config.self_signed_cert_validity_years or 1)


def _config_of(parsed: ParsedServerFlags) -> Config:
    _check_gates_against_flags(parsed)
    # Names of 3.5 first, so that those of 3.6, which lack the prefix, take precedence.
    names = sorted(parsed.values, key=lambda name: (not name.startswith("experimental-"), name))
    changes: dict[str, Any] = {_FIELDS[name]: parsed.values[name] for name in names if name not in COMMAND_FLAGS}
    config = Config(**changes)
    # `auto` is not settled here and counts as 3.5. So does it for a new member, the only one that uses discovery.
    if config.behavior.refuses_both_flag_names:
        _check_one_name_each(parsed)
    if "discovery-fallback" not in parsed.values:
        config = dataclasses.replace(config, discovery_fallback=config.behavior.discovery_fallback)
    return config


def _check_one_name_each(parsed: ParsedServerFlags) -> None:
    for name in parsed.values:
        if f"experimental-{name}" in parsed.values:
            raise ConfigError(
                f"cannot set --experimental-{name} and --{name} at the same time, please use --{name} only"
            )


def _check_gates_against_flags(parsed: ParsedServerFlags) -> None:
    """Raise ConfigError if a feature is set by its gate and by its flag of 3.5, even to the same value."""
    flags = {_FIELDS[name]: name for name in parsed.values}
    for name, is_enabled in parse_gates(str(parsed.values.get("feature-gates", ""))).items():
        if name in GATES and (flag := flags.get(GATES[name].field)):
            gate = f"--feature-gates={format_gates({name: is_enabled})}"
            raise ConfigError(
                f"cannot specify both flags: --{flag}={str(parsed.values[flag]).lower()} and {gate} at the same time, "
                f"please just use {gate}"
            )


def with_default_cluster(config: Config) -> tuple[Config, str]:
    """Complete the default cluster and URLs; return also the host used for 0.0.0.0, if any.

    If a member listens on 0.0.0.0 and advertises the default localhost, other machines would connect to themselves. So
    the address of the default route is advertised instead. Upstream: Config.UpdateDefaultClusterFromName.
    """
    changes: dict[str, Any] = {}
    host = find_default_host()
    peer, client = parse_url(config.listen_peer_urls[0]), parse_url(config.listen_client_urls[0])
    if host and config.initial_advertise_peer_urls == (PEER_URL_DEFAULT,) and _is_everywhere(peer):
        changes["initial_advertise_peer_urls"] = (f"{peer.scheme}://{host}:{peer.port}",)
    if config.initial_cluster == INITIAL_CLUSTER_DEFAULT and config.name != NAME_DEFAULT:
        urls = changes.get("initial_advertise_peer_urls", config.initial_advertise_peer_urls)
        # Without a name it stays the default's cluster, which does not contain this member.
        changes["initial_cluster"] = ",".join(f"{config.name or NAME_DEFAULT}={url}" for url in urls)
    if host and config.advertise_client_urls == (CLIENT_URL_DEFAULT,) and _is_everywhere(client):
        changes["advertise_client_urls"] = (f"{client.scheme}://{host}:{client.port}",)
    used = host if {"initial_advertise_peer_urls", "advertise_client_urls"} & set(changes) else ""
    return dataclasses.replace(config, **changes), used


def _is_everywhere(url: Url) -> bool:
    return url.host.startswith("0.0.0.0:")
