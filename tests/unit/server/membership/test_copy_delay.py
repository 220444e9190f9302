"""How long a leader with an unconfirmed copy delays a snapshot, if no voter takes over."""

import asyncio
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from etcdkit.raft.progress import REPLICATE, SNAPSHOT
from etcdkit.server.membership import leader_placement
from etcdkit.server.membership.leader_placement import COPY_LOOKS, LeaderPlacement
from etcdkit.state.members import Member

LEADER, FOLLOWER = 1, 2


def count_looks(monkeypatch, other_states, *, has_copy=True):
    """Of five voters, the leader, the follower and those with `other_states` are connected."""
    states = dict(enumerate([REPLICATE, SNAPSHOT, *other_states], start=LEADER))
    raft = MagicMock(id=LEADER, term=2, is_leader=True)
    raft.status().progress = {member_id: SimpleNamespace(state=state) for member_id, state in states.items()}
    looks = []

    async def sleep(seconds):
        looks.append(seconds)

    monkeypatch.setattr(leader_placement, "asyncio", SimpleNamespace(sleep=sleep))
    placement = LeaderPlacement(
        MagicMock(loop=SimpleNamespace(time=lambda: 0.0)),
        MagicMock(),
        SimpleNamespace(get_members=lambda: [Member(id=number, peer_urls=()) for number in range(1, 6)]),
        raft=raft,
        raft_loop=MagicMock(),
        transfer=SimpleNamespace(rank_voters=lambda: list(states)),
        wait_quorum=MagicMock(),
        has_copy=lambda: has_copy,
        tasks=SimpleNamespace(start=lambda attempt: attempt.close()),
    )
    assert not asyncio.run(placement.avoid_sending_copy(FOLLOWER))
    return len(looks)


def test_the_wait_ends(monkeypatch):
    assert count_looks(monkeypatch, [REPLICATE, REPLICATE]) == COPY_LOOKS


@pytest.mark.parametrize("other_states", [[REPLICATE], [REPLICATE, SNAPSHOT], [REPLICATE, SNAPSHOT, SNAPSHOT]])
def test_no_wait_if_the_quorum_needs_a_member_that_needs_a_snapshot(monkeypatch, other_states):
    assert count_looks(monkeypatch, other_states) == 0


def test_no_wait_without_a_copy(monkeypatch):
    assert count_looks(monkeypatch, [REPLICATE, REPLICATE], has_copy=False) == 0
