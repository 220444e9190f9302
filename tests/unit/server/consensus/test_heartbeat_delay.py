"""Late heartbeats: which ticks count, and for how many followers."""

from typing import Any, cast

from etcdkit.base.log import silent_logger
from etcdkit.server.consensus.heartbeat_delay import HeartbeatDelay
from etcdkit.state.members import Member
from tests.unit.server.raft_double import RaftDouble


class ThreeMembers:
    def get_members(self) -> list[Member]:
        return [Member(id=number, peer_urls=()) for number in (1, 2, 3)]


def test_a_tick_after_more_than_two_intervals_is_late_for_every_follower() -> None:
    raft = RaftDouble(is_leader=True)
    late = HeartbeatDelay(
        raft=raft, member_id=1, membership=cast(Any, ThreeMembers()), tick_seconds=0.5, now=10.0, log=silent_logger()
    )
    for now in (10.5, 11.5):
        late.tick(now)
    assert late.total == 0

    late.tick(12.75)
    assert late.total == 2

    raft.is_leader = False
    late.tick(20.0)
    assert late.total == 2, "a follower sends none"
    raft.is_leader = True
    late.tick(20.5)
    assert late.total == 2, "each late tick counts once"
