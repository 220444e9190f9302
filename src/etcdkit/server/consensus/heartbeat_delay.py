"""Counts heartbeats that were sent late: etcd_server_heartbeat_send_failures_total.

A leader sends heartbeats with each tick, before any write. If a tick comes more than two intervals after the previous
one, a slow disk or a lack of CPU time delayed it, and the heartbeats to all followers too.
"""

import logging
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.log import Duration, log_warn
from etcdkit.base.loop.isolation import isolated
from etcdkit.server.consensus.raft_status import RaftStatus
from etcdkit.state.members import ClusterMembership

# Upstream's: twice the interval.
LATE_INTERVALS: Final = 2


class HeartbeatDelay:
    """Must be called at every tick."""

    def __init__(
        self,
        *,
        raft: RaftStatus,
        member_id: int,
        membership: ClusterMembership,
        tick_seconds: float,
        now: float,
        log: logging.Logger,
    ) -> None:
        self._raft = raft
        self._member_id = member_id
        self._membership = membership
        self._tick_seconds = tick_seconds
        self._ticked_at = now
        self._log = log
        self.total = 0

    def tick(self, now: float) -> None:
        exceeded = now - self._ticked_at - LATE_INTERVALS * self._tick_seconds
        self._ticked_at = now
        if exceeded <= 0 or not self._raft.is_leader:
            return
        for member in self._membership.get_members():
            if member.id != self._member_id:
                self.total += 1
                with isolated("the check of heartbeats"):
                    self._warn(member.id, exceeded)

    def _warn(self, follower: int, exceeded: float) -> None:
        log_warn(
            self._log,
            "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
            to=format_id(follower),
            heartbeat_interval=Duration(self._tick_seconds),
            expected_duration=Duration(LATE_INTERVALS * self._tick_seconds),
            exceeded_duration=Duration(exceeded),
        )
