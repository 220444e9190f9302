"""Parser for --initial-cluster, and the check that this member is in it with the URLs that it advertises.

    m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m2=http://10.0.0.2:2381

The check matters only at the first start; later the log contains the members.

Upstream: types.NewURLsMap, ServerConfig.VerifyBootstrap and advertiseMatchesCluster.
"""

from collections.abc import Mapping

from etcdkit.base.go.text import SPACES
from etcdkit.base.go.urls import UrlError, parse_urls
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.server.bootstrap.url_match import find_difference, has_host_name


def parse_initial_cluster(text: str) -> dict[str, tuple[str, ...]]:
    """Return the URLs of each member by its name. Raise StartError."""
    urls: dict[str, list[str]] = {}
    for item in filter(None, text.split(",")):
        name, _, url = item.partition("=")
        urls.setdefault(name.strip(SPACES), []).append(url.strip(SPACES))
    try:
        return {name: parse_urls(",".join(items)) for name, items in urls.items()}
    except UrlError as error:
        raise StartError(f"error setting up initial cluster: {error}") from None


def check_initial_cluster(config: Config) -> dict[str, tuple[str, ...]]:
    """Return the members in --initial-cluster. Raise StartError unless this one is among them."""
    members = parse_initial_cluster(config.initial_cluster)
    check_members(config, members)
    return members


def check_before_resolving(config: Config) -> None:
    """Raise StartError for the faults of --initial-cluster that do not depend on its host names."""
    members = parse_initial_cluster(config.initial_cluster)
    own_urls = (*config.initial_advertise_peer_urls, *members.get(config.name, ()))
    check_members(config, members, "" if any(map(has_host_name, own_urls)) else None)


def check_members(config: Config, members: Mapping[str, tuple[str, ...]], difference: str | None = None) -> None:
    """Raise StartError unless this member may create or join a cluster with these members.

    `difference` describes how its URLs differ from those it advertises; by default their texts are compared.
    """
    if config.name not in members:
        if not (config.auto_join and members):  # then it can only join them
            raise StartError(f'couldn\'t find local name "{config.name}" in the initial cluster configuration')
    elif config.initial_cluster_state == "new" or config.auto_join:
        _check_advertised(config, members[config.name], difference)
    if has_duplicate_url(members):
        raise StartError(f"initial cluster {pairs_text(members)} has duplicate url")


def has_duplicate_url(members: Mapping[str, tuple[str, ...]]) -> bool:
    everything = [url for urls in members.values() for url in urls]
    return len(set(everything)) != len(everything)


def pairs_text(members: Mapping[str, tuple[str, ...]]) -> str:
    """Return the members in the form of --initial-cluster."""
    return ",".join(sorted(f"{name}={url}" for name, urls in members.items() for url in urls))


def _check_advertised(config: Config, urls: tuple[str, ...], difference: str | None) -> None:
    advertised = tuple(sorted(config.initial_advertise_peer_urls))
    if difference is None:
        difference = find_difference(advertised, urls)
    if not difference:
        return
    missing = [f"{config.name}={url}" for url in urls if url not in advertised]
    if missing:
        raise StartError(
            f"--initial-cluster has {','.join(missing)} but missing from "
            f"--initial-advertise-peer-urls={','.join(advertised)} ({difference})"
        )
    extra = ",".join(url for url in advertised if url not in urls)
    # etcd shows the value that the flag should have, not the one that it has.
    wanted = ",".join(f"{config.name}={url}" for url in advertised)
    raise StartError(f"--initial-advertise-peer-urls has {extra} but missing from --initial-cluster={wanted}")
