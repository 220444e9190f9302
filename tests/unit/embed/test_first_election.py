"""The first election of a cluster: ticks are skipped once others are connected, and only without a leader."""

import asyncio
from types import SimpleNamespace
from typing import Any, cast

import pytest

from etcdkit.embed import first_election
from etcdkit.embed.first_election import shorten_first_election
from etcdkit.server.server import Server
from tests.unit.log_lines import Lines, logger_with


class Follower:
    """As much of a server as the function needs: member 1 of 1, 2 and 3."""

    def __init__(self, *, active: set[int], leader_id: int = 0) -> None:
        self.member_id = 1
        self.ticks = 0
        self.lines = Lines()
        self.log = logger_with(self.lines)
        self.raft = SimpleNamespace(leader_id=leader_id)
        self.raft_loop = SimpleNamespace(tick=self._tick)
        self.settings = SimpleNamespace(election_ticks=10, tick_seconds=0.1)
        self.membership = SimpleNamespace(get_members=lambda: [SimpleNamespace(id=number) for number in (1, 2, 3)])
        self.peers = SimpleNamespace(network=SimpleNamespace(is_active=lambda member_id: member_id in active))

    def _tick(self) -> None:
        self.ticks += 1


@pytest.mark.parametrize(
    ("follower", "ticks"),
    [
        (Follower(active={2, 3}), 8),
        (Follower(active={2}), 0),
        (Follower(active={2, 3}, leader_id=2), 0),
    ],
    ids=["connected", "one is missing", "there is a leader"],
)
def test_ticks_are_skipped(monkeypatch: pytest.MonkeyPatch, follower: Follower, ticks: int) -> None:
    monkeypatch.setattr(first_election, "LOOK_SECONDS", 0)
    asyncio.run(shorten_first_election(cast(Server, cast(Any, follower))))

    assert follower.ticks == ticks
    assert [line["forward-ticks"] for line in follower.lines.lines] == [8] * (ticks > 0)
