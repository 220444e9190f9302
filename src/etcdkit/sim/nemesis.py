"""The nemesis: causes faults in a running cluster, and ends them. The seed chooses their kinds and times.

A majority may be down for a while, but not forever: `stop` ends all faults, and then the cluster must recover.
"""

from __future__ import annotations

import random
from typing import Final

from etcdkit.sim.cluster import SimulatedCluster
from etcdkit.sim.process import SimulatedProcess
from etcdkit.sim.settings import (
    CAMPAIGN,
    CRASH,
    HANGING_DISK,
    MEMBERS,
    PARTITION,
    PAUSE,
    SLOW_DISK,
    STOP,
    STORM,
    TORN_WRITE,
    TRANSFER,
)

# Limits for changes of the membership.
VOTERS_MIN: Final = 3
MEMBERS_MAX: Final = 6
STORM_LOSS: Final = 0.4


class Nemesis:
    """See the top of the file."""

    def __init__(self, cluster: SimulatedCluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self._is_stopped = False
        self._partition = 0  # number of the current partition, so that the end of an earlier one does not end it

    def start(self) -> None:
        if self._cluster.settings.troubles:
            self._wait()

    def stop(self) -> None:
        """End all faults."""
        cluster = self._cluster
        self._is_stopped = True
        cluster.network.heal()
        cluster.restart_seconds = (0.1,)
        for member in sorted(cluster.disks):
            process = cluster.processes.get(member)
            if process is None:
                cluster.start(member)
            else:
                process.sync_factor = 1.0
                process.hang(0.0, with_store=True)
                process.wal.tear = None
                process.loop.resume()
        cluster.trace.add(0, "heal")

    def _wait(self) -> None:
        cluster = self._cluster
        cluster.schedule.call_later(self._rng.expovariate(1 / cluster.settings.trouble_seconds), self._act)

    def _later(self, seconds: float) -> float:
        return self._rng.expovariate(1 / seconds)

    def _act(self) -> None:
        if self._is_stopped:
            return
        self._wait()
        kind = self._rng.choice(self._cluster.settings.troubles)
        if kind == CRASH:
            self._crash()
        elif kind == TORN_WRITE:
            self._tear()
        elif kind == PARTITION:
            self._cut()
        elif kind == PAUSE:
            self._pause()
        elif kind == SLOW_DISK:
            self._slow_down()
        elif kind == HANGING_DISK:
            self._hang()
        elif kind == STOP:
            self._stop_member()
        elif kind == TRANSFER:
            self._transfer()
        elif kind == MEMBERS:
            self._change_members()
        elif kind == STORM:
            self._storm()
        elif kind == CAMPAIGN:
            self._campaign()

    def _victim(self) -> SimulatedProcess | None:
        """Return a running member, the leader more often than others."""
        leader = self._cluster.leader()
        if leader is not None and self._rng.random() < 0.4:
            return leader
        running = list(self._cluster.running())
        return self._rng.choice(running) if running else None

    # -- the kinds of faults

    def _crash(self) -> None:
        cluster, rng = self._cluster, self._rng
        if cluster.settings.replay_seconds and rng.random() < 0.4:
            self._begin_outage()
            return
        if rng.random() < 0.15:
            victims = list(cluster.running())
        else:
            victims = [victim for victim in [self._victim()] if victim is not None]
        power = rng.random() < 0.7
        for victim in victims:
            cluster.crash(victim.member_id, power=power)
            cluster.schedule.call_later(self._later(rng.choice((0.05, 1.0))), cluster.start, victim.member_id)

    def _begin_outage(self) -> None:
        """One member fails, and later all. Then one may lead during its replay, while the first is far behind."""
        victim = self._victim()
        if victim is not None:
            self._cluster.crash(victim.member_id, power=False)
            self._cluster.schedule.call_later(1.0 + self._later(1.0), self._restart_all)

    def _restart_all(self) -> None:
        cluster = self._cluster
        if not self._is_stopped:
            for member in sorted(cluster.disks):
                cluster.crash(member, power=True)
                cluster.schedule.call_later(self._later(0.1), cluster.start, member)

    def _stop_member(self) -> None:
        victim = self._victim()
        if victim is not None:
            self._cluster.stop(victim.member_id)

    def _tear(self) -> None:
        """Let a member die in one of its next writes. Sometimes its machine loses power soon after it runs again."""
        victim = self._victim()
        if victim is None:
            return
        victim.wal.tear = self._rng.choice((0, 1, 1, 2, 3, 3))  # odd: most often between a write and its sync
        self._cluster.trace.add(victim.member_id, "tear", f"after {victim.wal.tear} steps")
        if self._rng.random() < 0.5:
            self._cluster.schedule.call_later(self._later(0.4), self._cut_power, victim)

    def _cut_power(self, victim: SimulatedProcess) -> None:
        cluster, member = self._cluster, victim.member_id
        if not self._is_stopped and cluster.find(member) not in (None, victim):
            cluster.crash(member, power=True)
            cluster.schedule.call_later(self._later(0.5), cluster.start, member)

    def _cut(self) -> None:
        cluster, rng = self._cluster, self._rng
        members = cluster.addresses()
        if len(members) < 2:
            return
        leader = cluster.leader()
        if leader is not None and rng.random() < 0.5:
            one_side = {leader.member_id}
            if len(members) > 3 and rng.random() < 0.5:  # the old leader keeps a member, which goes on asking it
                one_side.add(rng.choice(leader.server.raft.conf_state.learners or members))
        else:
            one_side = set(rng.sample(members, rng.randrange(1, len(members))))
        pairs = [(a, b) for a in members for b in members if (a in one_side) != (b in one_side)]
        if rng.random() < 0.3:  # one way only
            pairs = [(a, b) for a, b in pairs if a in one_side]
        elif rng.random() < 0.2:  # only half of the directions are cut
            pairs = rng.sample(pairs, (len(pairs) + 1) // 2)
        elif rng.random() < 0.3:  # one member still hears both sides
            bridge = rng.choice(members)
            pairs = [pair for pair in pairs if bridge not in pair]
        cluster.network.cut = set(pairs)
        if rng.random() < 0.3:
            for member, caller in sorted(pairs):
                cluster.network.refuse(member, caller)
        self._partition += 1
        cluster.trace.add(0, "cut", " ".join([f"{a}>{b}" for a, b in sorted(pairs)]))
        cluster.schedule.call_later(self._later(2.5), self._join, self._partition)
        if leader is not None and leader.member_id in one_side and cluster.settings.has_quick_elections:
            others = [process for process in cluster.running() if process.member_id not in one_side]
            if others:
                self._start_election(max(others, key=lambda process: process.server.raft.last_index))

    def _join(self, partition: int) -> None:
        if partition == self._partition:
            self._cluster.network.cut.clear()
            self._cluster.trace.add(0, "join")

    def _pause(self) -> None:
        victim = self._victim()
        if victim is not None:
            self._cluster.trace.add(victim.member_id, "pause")
            victim.loop.pause()
            self._cluster.schedule.call_later(self._later(1.5), self._resume, victim)

    def _resume(self, victim: SimulatedProcess) -> None:
        self._cluster.trace.add(victim.member_id, "resume")
        victim.loop.resume()

    def _slow_down(self) -> None:
        victim = self._victim()
        if victim is not None:
            victim.sync_factor = self._rng.choice((10.0, 50.0))
            self._cluster.trace.add(victim.member_id, "slow", f"{victim.sync_factor}")
            self._cluster.schedule.call_later(self._later(1.5), self._speed_up, victim)

    def _speed_up(self, victim: SimulatedProcess) -> None:
        victim.sync_factor = 1.0

    def _hang(self) -> None:
        """Let a disk finish nothing for some seconds: the leader may change twice in that time."""
        victim = self._victim()
        if victim is not None:
            seconds = self._later(2.0)
            self._cluster.trace.add(victim.member_id, "hang", f"{seconds:.1f} s")
            victim.hang(seconds, with_store=self._rng.random() < 0.5)

    def _transfer(self) -> None:
        leader = self._cluster.leader()
        if leader is not None:
            transferee = self._rng.choice(leader.server.raft.conf_state.voters)
            transfer = leader.server.cluster.leader_transfer
            self._cluster.trace.add(leader.member_id, "transfer", f"to {transferee}")
            self._cluster.ask_member(leader, f"lead {transferee}", lambda: transfer.move_leader(transferee))

    def _campaign(self) -> None:
        """Let some members start an election now: safety must not depend on clocks."""
        running = list(self._cluster.running())
        for process in self._rng.sample(running, min(len(running), self._rng.randrange(1, 3))):
            self._start_election(process)

    def _start_election(self, process: SimulatedProcess) -> None:
        self._cluster.trace.add(process.member_id, "campaign")
        process.server.raft.campaign()
        process.server.raft_loop.schedule()

    def _change_members(self) -> None:
        """Add, promote or remove a member, by a request to any member."""
        cluster, rng = self._cluster, self._rng
        leader, running = cluster.leader(), list(cluster.running())
        if leader is None:
            return
        through = rng.choice(running)
        conf_state = leader.server.raft.conf_state
        voters, learners = sorted(conf_state.voters), sorted(conf_state.learners)
        if learners and rng.random() < 0.6:
            if rng.random() < 0.8:
                cluster.promote_member(through, learners[0])
            else:
                cluster.remove_member(through, learners[0])
        elif len(voters) + len(learners) < MEMBERS_MAX and (len(voters) <= VOTERS_MIN or rng.random() < 0.5):
            if len(voters) > 1 and cluster.settings.strict_reconfig_check and rng.random() < 0.4:
                # The quorum checks allow as many of these as the others can bear. Only the leader is asked, because
                # another member may not know the newest members. A second member is always allowed, so it must start.
                cluster.add_member(leader, is_learner=False, is_absent=True)
            else:
                cluster.add_member(through, is_learner=rng.random() < 0.6)
        elif len(voters) > VOTERS_MIN:
            cluster.remove_member(through, rng.choice(voters))

    def _storm(self) -> None:
        network = self._cluster.network
        network.loss, network.duplication, network.reordering = STORM_LOSS, 0.2, 0.3
        self._cluster.trace.add(0, "storm")
        self._cluster.schedule.call_later(self._later(1.0), self._calm)

    def _calm(self) -> None:
        if not self._is_stopped:
            self._cluster.network.calm()
            self._cluster.trace.add(0, "calm")
