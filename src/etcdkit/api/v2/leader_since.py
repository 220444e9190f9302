"""Keeps the times at which this member started and got its present leader, for /v2/stats/self."""

import time
from collections.abc import Callable

from etcdkit.server.consensus.raft_node import RaftNode


class LeaderSince:
    """Two times, in unix nanoseconds. Call `note` whenever the leader may have changed."""

    def __init__(self, raft: RaftNode, wall_ns: Callable[[], int] = time.time_ns) -> None:
        self._raft = raft
        self._wall_ns = wall_ns
        self._leader_id = 0
        self.started_ns = self.led_since_ns = wall_ns()

    def note(self) -> None:
        if self._raft.leader_id != self._leader_id:
            self._leader_id = self._raft.leader_id
            self.led_since_ns = self._wall_ns()
