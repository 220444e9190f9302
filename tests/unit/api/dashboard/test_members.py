import asyncio
from pathlib import Path

import pytest

from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.api.dashboard.members import find_member, list_members, overview
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.dashboard.one_member import fields, with_member


def test_a_healthy_member_and_one_that_never_started(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        alone = await overview(calls, fields())
        assert alone["verdict"]["text"].startswith("Healthy: single voter")
        (member,) = alone["members"]
        assert (member["name"], member["role"], member["lag"], member["error"]) == ("default", "leader", 0, "")
        assert member["numbers"] == {"puts": 7} and member["size"] > 0 and alone["revision"] == 2

        learner = rpc.MemberAddRequest(peerURLs=["http://127.0.0.1:9"], isLearner=True)
        added = await calls.call(method.CLUSTER_MEMBER_ADD, learner)
        both = {member["role"]: member for member in (await overview(calls, fields()))["members"]}
        assert both["learner"]["error"] == "It has not started yet."
        assert both["learner"]["id"] == f"{added.member.ID:x}" and both["learner"]["after_promotion"]

    with_member(tmp_path, scenario, b"a")


def test_a_member_is_found_by_its_id(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        (member,) = await list_members(calls)
        assert await find_member(calls, fields(member=f"{member.ID:x}")) == member
        with pytest.raises(EtcdError, match="no member has the id 7"):
            await find_member(calls, fields(member="7"))

    with_member(tmp_path, scenario)


class Survivors:
    """Five members, of which the first ones answer with these indexes."""

    answer_seconds = 60

    def __init__(self, indexes, leader):
        self.statuses = [rpc.StatusResponse(raftIndex=index, leader=leader) for index in indexes]

    async def call(self, target, request, member=None):
        if target is method.CLUSTER_MEMBER_LIST:
            return rpc.MemberListResponse(members=[rpc.Member(ID=n, name=f"m{n}") for n in range(1, 6)])
        if member is None or member.ID > len(self.statuses):
            raise EtcdError("no answer")
        return self.statuses[member.ID - 1]

    async def read_metrics(self, member):
        return ""

    async def find_split(self):
        return ""


@pytest.mark.parametrize(
    ("indexes", "leader", "lags", "is_exact"),
    [
        ([9, 9, 7], 1, [0, 0, 2], True),
        ([9, 9, 7], 0, [None, None, 2], False),
        ([9, 7], 1, [None, 2], False),
        ([9], 0, [None], False),
    ],
)
def test_only_a_quorum_with_a_leader_shows_that_a_member_is_up_to_date(indexes, leader, lags, is_exact):
    rows = asyncio.run(overview(Survivors(indexes, leader), fields()))["members"][: len(indexes)]

    assert [(row["lag"], row["is_lag_exact"]) for row in rows] == [(lag, is_exact) for lag in lags]


def overview_of(leaders):
    """The first members answer, and name these leaders."""
    calls = Survivors([9] * len(leaders), 0)
    for status, leader in zip(calls.statuses, leaders, strict=True):
        status.leader = leader
    return asyncio.run(overview(calls, fields()))


@pytest.mark.parametrize(
    ("leaders", "text"),
    [
        ([1, 1, 1, 1, 1], "Healthy: tolerates 2 failures"),
        ([1, 1, 1, 1, 0], "Degraded: m5 has no leader; tolerates 1 more failure"),
        ([1, 1, 1, 0], "Degraded: m5 does not answer; m4 has no leader; tolerates 0 more failures"),
        ([1, 0, 0, 0, 0], "No leader. Nothing can be written until the members have elected one."),
        ([0, 0, 0, 0, 0], "No leader. Nothing can be written until the members have elected one."),
    ],
)
def test_a_member_that_answers_without_a_leader_is_not_healthy(leaders, text):
    found = overview_of(leaders)

    assert (found["verdict"]["text"], found["next_step"]) == (text, "")


def test_a_removal_does_not_count_on_members_that_are_cut_off():
    removals = [row["after_removal"]["tone"] for row in overview_of([1, 1, 1, 0, 0])["members"]]

    assert removals == ["bad", "bad", "bad", "warn", "warn"]
