"""Merged settings: the cluster of a member for which only a name is given."""

import dataclasses

import pytest

from etcdkit.embed.settings import precedence
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import ConfigError
from etcdkit.embed.settings.flags import parse_arguments
from etcdkit.embed.settings.precedence import config_of_flags, with_default_cluster


def test_a_name_alone_is_a_cluster_of_that_name() -> None:
    config, host = with_default_cluster(Config(name="m1", initial_advertise_peer_urls=("http://a:1", "http://a:2")))

    assert (config.initial_cluster, host) == ("m1=http://a:1,m1=http://a:2", "")


def test_the_default_host_stands_in_for_everywhere(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(precedence, "find_default_host", lambda: "10.1.2.3")
    everywhere = Config(name="m1", listen_peer_urls=("http://0.0.0.0:7",), listen_client_urls=("http://0.0.0.0:8",))

    config, host = with_default_cluster(everywhere)

    assert host == "10.1.2.3"
    assert config.initial_advertise_peer_urls == ("http://10.1.2.3:7",)
    assert config.advertise_client_urls == ("http://10.1.2.3:8",)
    assert config.initial_cluster == "m1=http://10.1.2.3:7"


def test_the_default_host_is_not_used_by_who_advertises_something(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(precedence, "find_default_host", lambda: "10.1.2.3")
    config = Config(listen_client_urls=("http://0.0.0.0:8",), advertise_client_urls=("http://a:8",))

    assert with_default_cluster(config) == (config, "")


@pytest.mark.parametrize(
    ("flags", "counts"),
    [
        ([], (100_000, 10_000)),
        (["--snapshot-count=0"], (100_000, 10_000)),
        (["--snapshot-count=100000"], (100_000,) * 2),
    ],
)
def test_the_default_of_snapshots_follows_the_version_that_is_settled_later(flags, counts):
    unsettled = config_of_flags(parse_arguments(flags))
    settled = dataclasses.replace(unsettled, behave_as="3.7")

    assert (unsettled.entries_per_snapshot, settled.entries_per_snapshot) == counts


@pytest.mark.parametrize(
    ("flags", "fallback"),
    [([], "proxy"), (["--behave-as=3.6"], "exit"), (["--behave-as=3.7", "--discovery-fallback=proxy"], "proxy")],
)
def test_the_fallback_of_discovery_follows_the_version(flags, fallback):
    assert config_of_flags(parse_arguments(flags)).discovery_fallback == fallback


def test_both_names_of_a_flag_are_refused_from_3_6_on():
    both = ["--compaction-batch-limit=1", "--experimental-compaction-batch-limit=2"]

    assert config_of_flags(parse_arguments(both)).compaction_batch_limit == 1
    with pytest.raises(ConfigError) as caught:
        config_of_flags(parse_arguments([*both, "--behave-as=3.6"]))
    assert str(caught.value) == (
        "cannot set --experimental-compaction-batch-limit and --compaction-batch-limit at the same time, "
        "please use --compaction-batch-limit only"
    )
