"""Since when a member has had its leader."""

from types import SimpleNamespace
from typing import Any

from etcdkit.api.v2.leader_since import LeaderSince


def test_the_time_is_that_of_the_last_other_leader() -> None:
    times = iter((1, 2, 3))
    raft: Any = SimpleNamespace(leader_id=0)
    since = LeaderSince(raft, lambda: next(times))
    since.note()
    assert (since.started_ns, since.led_since_ns) == (1, 1)

    for leader_id, expected in ((7, 2), (7, 2), (8, 3)):
        raft.leader_id = leader_id
        since.note()
        assert (since.started_ns, since.led_since_ns) == (1, expected)
