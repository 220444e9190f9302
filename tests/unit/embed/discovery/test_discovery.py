"""Discovery: registrations become a cluster, or a refusal."""

import asyncio

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.discovery.attempts import BAD_ENDPOINT, DUPLICATE_NAME, INVALID_PEER_URL, INVALID_URL, Refused
from etcdkit.embed.discovery.discovery import join_discovered_cluster, read_registrations
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import DiscoveryFailed
from tests.unit.server.web import serving_pages


def test_registrations_become_a_cluster() -> None:
    values = ["a=http://x:1,a=http://x:2", "b=http://y:1"]

    assert read_registrations(values, 2, is_v2=True) == {"a": ("http://x:1", "http://x:2"), "b": ("http://y:1",)}


@pytest.mark.parametrize(
    ("values", "is_v2", "text"),
    [
        (["a"], True, INVALID_URL),
        (["a=x"], False, INVALID_PEER_URL),
        (["a=http://x:1", "a=http://y:1"], True, DUPLICATE_NAME),
        (["a=http://x:1", "a=http://y:1"], False, DUPLICATE_NAME),
    ],
)
def test_registrations_that_are_none(values: list[str], is_v2: bool, text: str) -> None:
    with pytest.raises(Refused) as caught:
        read_registrations(values, len(values), is_v2=is_v2)
    assert str(caught.value) == text


def test_a_refusal_names_the_token() -> None:
    async def run() -> str:
        async with serving_pages({}) as web:
            config = Config(discovery=f"{web.url}/v2/keys/t")
            with pytest.raises(DiscoveryFailed) as caught:
                await join_discovered_cluster(config, 1, silent_logger())
            assert (caught.value.reason, caught.value.token) == (BAD_ENDPOINT, config.discovery)
            return str(caught.value)

    assert asyncio.run(run()) == "failed to join discovery cluster (discovery: bad discovery endpoint)"
