"""The environment: a server uses its clocks and its network, and no others."""

import dataclasses
from pathlib import Path

import pytest

from tests.support.event_loop import run
from tests.support.server.member_on_disk import RecordingNetwork, open_member

WALL_NS = 1_234_567_890 * 10**9


def test_a_server_uses_the_wall_clock_and_the_network_of_its_environment(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path, is_started=False, wall_ns=lambda: WALL_NS) as member:
            assert isinstance(member.peers.network, RecordingNetwork)
            assert member.v2_keys.wall_ns() == WALL_NS

    run(scenario())


def test_an_environment_does_not_change(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_member(tmp_path, is_started=False) as member:
            with pytest.raises(dataclasses.FrozenInstanceError):
                member.environment.wall_ns = lambda: 0  # type: ignore[misc]

    run(scenario())
