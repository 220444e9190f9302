"""Faults that delay the messages of one member, and lose none."""

import random
from typing import Final

from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_SNAP
from sim.world.cluster import SimulatedCluster
from sim.world.network import HELD_UP_SECONDS_MAX
from sim.world.process import SimulatedProcess

# A lag grows in steps. In one step, the gap between two messages would depose a leader.
LAG_STEP_SECONDS: Final = 0.3


class LinkFaults:
    """See the top of the file."""

    def __init__(self, cluster: SimulatedCluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self._is_stopped = False

    def stop(self) -> None:
        self._is_stopped = True

    def stall(self, victim: SimulatedProcess) -> None:
        """Hold back the messages to or from a member, as a congested connection does."""
        member = victim.member_id
        if others := [other for other in self._cluster.addresses() if other != member]:
            is_inbound = self._rng.random() < 0.5
            chosen = self._rng.choice((others, [self._rng.choice(others)]))
            self._stall([(other, member) if is_inbound else (member, other) for other in chosen])

    def _stall(self, links: list[tuple[int, int]]) -> None:
        cluster, seconds = self._cluster, min(self._rng.expovariate(1.0), HELD_UP_SECONDS_MAX)
        cluster.trace.add(0, "stall", f"{seconds:.1f} s " + " ".join([f"{a}>{b}" for a, b in links]))
        for link in links:
            cluster.network.stalled_until[link] = cluster.schedule.now + seconds

    def slow_down(self, victim: SimulatedProcess) -> None:
        """Let a member's round trips take up to an election timeout, or more."""
        schedule, steps = self._cluster.schedule, self._rng.choice((1, 3, 5, 5))
        if self._cluster.network.lag_seconds.get(victim.member_id):
            return
        for step in range(steps):
            schedule.call_later(step * LAG_STEP_SECONDS, self._set_lag, victim.member_id, (step + 1) * LAG_STEP_SECONDS)
        schedule.call_later(
            steps * LAG_STEP_SECONDS + self._rng.uniform(1.0, 5.0), self._set_lag, victim.member_id, 0.0
        )

    def _set_lag(self, member: int, seconds: float) -> None:
        if not self._is_stopped:
            self._cluster.trace.add(member, "lag", f"{seconds:.1f} s")
            self._cluster.network.lag_seconds[member] = seconds

    def overtake_by_snapshot(self, victim: SimulatedProcess) -> None:
        """Stall a follower's appends, and send it a snapshot that raft has not asked for.

        To the follower, it is one that a leader has sent on outdated knowledge. It can meet any log.
        """
        cluster, leader = self._cluster, self._cluster.leader()
        if leader is not None and leader is not victim:
            self._stall([(leader.member_id, victim.member_id)])
            seconds = self._rng.random() * 3 * (2 * cluster.settings.delay_seconds + cluster.settings.sync_seconds)
            leader.loop.call_later(seconds, self._send_snapshot, leader, victim.member_id)

    def _send_snapshot(self, leader: SimulatedProcess, to: int) -> None:
        raft = leader.server.raft
        if raft.is_leader and to in leader.server.raft_core.tracker.progress and not leader.is_stopping:
            leader.server.snapshots.send(Message(MSG_SNAP, to=to, from_=leader.member_id, term=raft.term))
