import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.v2.leader_since import LeaderSince
from etcdkit.embed.settings.config import Config
from etcdkit.embed.v2_api import build_v2_api
from tests.support.event_loop import run
from tests.support.server.running_server import config_of, running_server


@pytest.mark.parametrize(
    ("settings", "is_there"), [({}, True), ({"enable_v2": False}, False), ({"v2_deprecation": "write-only"}, False)]
)
def test_it_is_there_unless_it_is_turned_off(tmp_path: Path, settings: dict[str, Any], is_there: bool) -> None:
    async def scenario() -> None:
        async with running_server(tmp_path, **settings) as (server, _):
            assert (
                bool(build_v2_api(server, config_of(server), LeaderSince(server.raft), Traffic(time.monotonic)).routes)
                == is_there
            )

    run(scenario())


@pytest.mark.parametrize(("settings", "is_given"), [({}, False), ({"enable_v2": True}, True)])
def test_a_program_that_embeds_a_member_can_ask_for_it(settings, is_given):
    config = Config(**settings)
    for each in (config, replace(config, name="copy")):
        assert (each.enable_v2, each.is_enable_v2_given) == (True, is_given)
