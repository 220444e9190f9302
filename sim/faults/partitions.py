"""Partitions of the network. Some end after a random time, and others last until both sides have acted.

    cut -> clients write on the small side -> the large side commits -> clients ask the small side -> join, or swap

With a swap, the large side's leader is cut off next, and the small side returns with a log of an earlier term.
"""

import random
from typing import Final

from sim.world.cluster import SimulatedCluster
from sim.world.process import SimulatedProcess

MEAN_SECONDS: Final = 2.5
# The large side may have no quorum.
HELD_SECONDS_MAX: Final = 4.0
POLL_SECONDS: Final = 0.05
# From a cut to a quick election. After a swap, the old leader first needs a heartbeat to learn that it was replaced.
ELECTION_DELAYS: Final = (0.0, 0.1)
ELECTION_DELAYS_AFTER_SWAP: Final = (0.1, 0.35, 0.35)

type Pairs = list[tuple[int, int]]


class Partitions:
    """One at a time: a new one replaces the one before."""

    def __init__(self, cluster: SimulatedCluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self._number = 0  # of the current partition, so that the steps of an earlier one do nothing

    def stop(self) -> None:
        self._number += 1

    def cut_anywhere(self) -> None:
        members, leader = self._cluster.addresses(), self._cluster.leader()
        if leader is not None and self._rng.random() < 0.5:
            self.isolate(leader)
        elif len(members) > 1:
            self._cut(set(self._rng.sample(members, self._rng.randrange(1, len(members)))))

    def isolate(self, process: SimulatedProcess, delays: tuple[float, ...] = ELECTION_DELAYS) -> None:
        members, side = self._cluster.addresses(), {process.member_id}
        if len(members) > 3 and self._rng.random() < 0.5:  # an old leader keeps a member, which goes on asking it
            side.add(self._rng.choice(process.server.raft.conf_state.learners or members))
        if len(members) > 1:
            self._cut(side, delays)

    def _cut(self, side: set[int], delays: tuple[float, ...] = ELECTION_DELAYS) -> None:
        cluster, rng, leader = self._cluster, self._rng, self._cluster.leader()
        pairs = self._choose_pairs(side)
        cluster.network.cut = set(pairs)
        if rng.random() < 0.3:
            for member, caller in pairs:
                cluster.network.refuse(member, caller)
        self._number += 1
        cluster.trace.add(0, "cut", " ".join([f"{a}>{b}" for a, b in pairs]))
        has_leader = leader is not None and leader.member_id in side
        if has_leader and cluster.settings.has_quick_elections:
            cluster.schedule.call_later(rng.choice(delays), self._elect_beside, self._number, side)
        if rng.random() < cluster.settings.held_partition_share:
            self._visit(side)
            history = cluster.history
            goal = (history.committed_term + has_leader, history.committed_index + rng.choice((1, 1, 5, 15)))
            self._hold(self._number, side, goal, cluster.schedule.now + HELD_SECONDS_MAX)
        else:
            cluster.schedule.call_later(rng.expovariate(1 / MEAN_SECONDS), self._join, self._number)

    def _choose_pairs(self, side: set[int]) -> Pairs:
        rng, members = self._rng, self._cluster.addresses()
        pairs = [(a, b) for a in members for b in members if (a in side) != (b in side)]
        dice = rng.random()
        if dice < 0.2:  # nothing leaves the side
            return [(a, b) for a, b in pairs if a in side]
        if dice < 0.3:  # nothing reaches it
            return [(a, b) for a, b in pairs if b in side]
        if dice < 0.4:
            return sorted(rng.sample(pairs, (len(pairs) + 1) // 2))
        if dice < 0.55:  # one member still hears both sides
            bridge = rng.choice(members)
            return [pair for pair in pairs if bridge not in pair]
        return pairs

    def _elect_beside(self, number: int, side: set[int]) -> None:
        others = [process for process in self._cluster.running() if process.member_id not in side]
        if number == self._number and others:
            candidate = max(others, key=lambda process: process.server.raft.last_index)
            self._cluster.start_election(candidate, supporters=others)

    def _visit(self, side: set[int]) -> None:
        for member in sorted(side):
            self._cluster.send_visitors(member)

    def _hold(self, number: int, side: set[int], goal: tuple[int, int], deadline: float) -> None:
        """Wait until the committed log has reached the term and the index of `goal`."""
        history, schedule = self._cluster.history, self._cluster.schedule
        if number != self._number:
            return
        if history.committed_term >= goal[0] and history.committed_index >= goal[1]:
            self._visit(side)
            schedule.call_later(self._rng.choice((0.0, 0.1, 0.6)), self._swap_or_join, number)
        elif schedule.now < deadline:
            schedule.call_later(POLL_SECONDS, self._hold, number, side, goal, deadline)
        else:
            self._join(number)

    def _swap_or_join(self, number: int) -> None:
        leader = self._cluster.leader()
        if number == self._number and leader is not None and self._rng.random() < 0.4:
            self.isolate(leader, ELECTION_DELAYS_AFTER_SWAP)
        else:
            self._join(number)

    def _join(self, number: int) -> None:
        if number == self._number:
            self._cluster.network.cut.clear()
            self._cluster.trace.add(0, "join")
