"""The nemesis: causes faults in a running cluster, and ends them. The seed chooses their kinds and times.

Some come at random times, and others from ambushes.

A majority may be down for a while, but not forever: `stop` ends all faults, and then the cluster must recover.
"""

import random
from collections.abc import Callable
from typing import Final

from sim.checks.rules.damage import check_damage
from sim.faults.ambushes import Ambushes
from sim.faults.link_faults import LinkFaults
from sim.faults.partitions import Partitions
from sim.settings import (
    CAMPAIGN,
    CRASH,
    FULL_DISK,
    HANGING_DISK,
    LULL,
    MEMBERS,
    PARTITION,
    PAUSE,
    SLOW_APPLY,
    SLOW_DISK,
    SLOW_LINK,
    STALLED_LINK,
    STOP,
    STORM,
    STRAY_SNAPSHOT,
    STUTTER,
    TORN_WRITE,
    TRANSFER,
    VISITORS,
)
from sim.workloads.member_changes import change_members
from sim.world.cluster import SimulatedCluster
from sim.world.process import SimulatedProcess

STORM_LOSS: Final = 0.4
STUTTER_STALLS: Final = 10
BURST_SECONDS: Final = 0.0001


class Nemesis:
    """See the top of the file."""

    def __init__(self, cluster: SimulatedCluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self._is_stopped = False
        self._partitions = Partitions(cluster, rng)
        self._links = LinkFaults(cluster, rng)
        self._strikes: dict[str, Callable[[SimulatedProcess], None]] = {
            CRASH: self._crash,
            TORN_WRITE: self._tear,
            PARTITION: self._partitions.isolate,
            STALLED_LINK: self._links.stall,
            SLOW_LINK: self._links.slow_down,
            STRAY_SNAPSHOT: self._links.overtake_by_snapshot,
            LULL: lambda victim: self._lull(),
            PAUSE: self._pause,
            STUTTER: self._stutter,
            SLOW_DISK: self._slow_down,
            HANGING_DISK: self._hang,
            FULL_DISK: self._fill_disk,
            SLOW_APPLY: self._hold_apply,
            STOP: lambda victim: cluster.stop(victim.member_id),
            TRANSFER: lambda victim: self._transfer(),
            MEMBERS: lambda victim: change_members(cluster, rng),
            STORM: lambda victim: self._storm(),
            CAMPAIGN: self._campaign,
            VISITORS: lambda victim: cluster.send_visitors(victim.member_id),
        }

    def start(self) -> None:
        Ambushes(self._cluster, self._rng, self._strike).start()
        if self._cluster.settings.troubles:
            self._wait()
        if self._cluster.settings.damage_check_seconds:
            self._check_damage(random.Random(self._rng.random()))

    def stop(self) -> None:
        """End all faults."""
        cluster = self._cluster
        self._is_stopped = True
        self._partitions.stop()
        self._links.stop()
        cluster.cues.listener = lambda member, cue: None
        cluster.network.heal()
        cluster.restart_seconds = (0.1,)
        for member in sorted(cluster.disks):
            process = cluster.processes.get(member)
            if process is None:
                cluster.start(member)
            else:
                process.sync_factor = 1.0
                process.hang(0.0, with_store=True)
                process.backend.congested_until = process.backend.full_until = 0.0
                process.wal.tear = None
                process.loop.resume()
        cluster.trace.add(0, "heal")

    def _check_damage(self, rng: random.Random) -> None:
        cluster = self._cluster
        if self._is_stopped:
            return
        cluster.schedule.call_later(rng.expovariate(1 / cluster.settings.damage_check_seconds), self._check_damage, rng)
        if running := list(cluster.running()):
            process = rng.choice(running)
            process.wal.before_next_sync = lambda: check_damage(process.disk.segments, rng)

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
        if kind == CRASH and self._cluster.settings.replay_seconds and self._rng.random() < 0.4:
            self._begin_outage()
        elif kind == CRASH and self._rng.random() < 0.15:
            for victim in list(self._cluster.running()):
                self._crash(victim)
        elif kind == PARTITION:
            self._partitions.cut_anywhere()
        elif (chosen := self._victim()) is not None:
            self._strike(kind, chosen)

    def _strike(self, kind: str, victim: SimulatedProcess) -> None:
        if not self._is_stopped:
            self._strikes[kind](victim)

    def _victim(self) -> SimulatedProcess | None:
        """Return a running member, the leader more often than others."""
        leader = self._cluster.leader()
        if leader is not None and self._rng.random() < 0.4:
            return leader
        running = list(self._cluster.running())
        return self._rng.choice(running) if running else None

    # -- the kinds of faults

    def _crash(self, victim: SimulatedProcess) -> None:
        cluster, rng = self._cluster, self._rng
        cluster.crash(victim.member_id, power=rng.random() < 0.7)
        cluster.schedule.call_later(self._later(rng.choice((0.002, 0.05, 1.0))), cluster.start, victim.member_id)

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

    def _tear(self, victim: SimulatedProcess) -> None:
        """Let a member die in one of its next writes. Sometimes its machine loses power soon after it runs again."""
        victim.wal.tear = self._rng.choice(
            (0, 1, 1, 1, 1, 1, 1, 2, 3, 5)
        )  # odd: most often between a write and its sync
        self._cluster.trace.add(victim.member_id, "tear", f"after {victim.wal.tear} steps")
        if self._rng.random() < 0.5:
            self._cluster.schedule.call_later(self._later(0.4), self._cut_power, victim)

    def _cut_power(self, victim: SimulatedProcess) -> None:
        cluster, member = self._cluster, victim.member_id
        if not self._is_stopped and cluster.find(member) not in (None, victim):
            cluster.crash(member, power=True)
            cluster.schedule.call_later(self._later(0.5), cluster.start, member)

    def _pause(self, victim: SimulatedProcess) -> None:
        self._cluster.trace.add(victim.member_id, "pause")
        victim.loop.pause()
        self._cluster.schedule.call_later(self._later(1.5), self._resume, victim)

    def _resume(self, victim: SimulatedProcess) -> None:
        self._cluster.trace.add(victim.member_id, "resume")
        victim.loop.resume()

    def _stutter(self, victim: SimulatedProcess) -> None:
        """Let a member run only in bursts, as under load. Then messages, timers and finished writes share a turn."""
        cluster, settings = self._cluster, self._cluster.settings
        cluster.trace.add(victim.member_id, "stutter")
        begins = 0.0
        for _ in range(STUTTER_STALLS):
            seconds = self._rng.random() * 2 * (2 * settings.delay_seconds + settings.sync_seconds)
            cluster.schedule.call_later(begins, self._stall, victim, seconds)
            begins += seconds + BURST_SECONDS

    def _stall(self, victim: SimulatedProcess, seconds: float) -> None:
        if victim.loop.is_alive and not self._is_stopped:
            victim.loop.stand_still(seconds)

    def _slow_down(self, victim: SimulatedProcess) -> None:
        victim.sync_factor = self._rng.choice((10.0, 50.0))
        self._cluster.trace.add(victim.member_id, "slow", f"{victim.sync_factor}")
        self._cluster.schedule.call_later(self._later(1.5), self._speed_up, victim)

    def _speed_up(self, victim: SimulatedProcess) -> None:
        victim.sync_factor = 1.0

    def _hang(self, victim: SimulatedProcess) -> None:
        """Let a disk finish nothing for some seconds: the leader may change twice in that time."""
        seconds = self._later(2.0)
        self._cluster.trace.add(victim.member_id, "hang", f"{seconds:.1f} s")
        victim.hang(seconds, with_store=self._rng.random() < 0.5)

    def _fill_disk(self, victim: SimulatedProcess) -> None:
        """Leave no room for a second store. The WAL has its own, which is preallocated."""
        seconds = self._later(2.0)
        self._cluster.trace.add(victim.member_id, "full", f"{seconds:.1f} s")
        victim.backend.full_until = victim.loop.time() + seconds

    def _hold_apply(self, victim: SimulatedProcess) -> None:
        seconds = self._later(1.0)
        self._cluster.trace.add(victim.member_id, "hold", f"{seconds:.1f} s")
        victim.backend.congested_until = victim.loop.time() + seconds

    def _transfer(self) -> None:
        leader = self._cluster.leader()
        if leader is not None:
            self._cluster.move_leader(leader, self._rng.choice(leader.server.raft.conf_state.voters))

    def _campaign(self, victim: SimulatedProcess) -> None:
        """Let the victim, another member, or both start an election now. Safety must not depend on clocks."""
        running = list(self._cluster.running())
        supporters = self._rng.choice((running, []))
        for process in self._rng.sample([victim, self._rng.choice(running)], self._rng.randrange(1, 3)):
            self._cluster.start_election(process, supporters=supporters)

    def _lull(self) -> None:
        """Let the clients be silent for a while. Each write spreads the commit index, and so ends many rare states."""
        cluster, seconds = self._cluster, min(self._later(1.0), 2.0)
        cluster.trace.add(0, "lull", f"{seconds:.1f} s")
        for client in cluster.clients:
            client.silent_until = cluster.schedule.now + seconds

    def _storm(self) -> None:
        network = self._cluster.network
        network.loss, network.duplication, network.reordering = STORM_LOSS, 0.2, 0.3
        self._cluster.trace.add(0, "storm")
        self._cluster.schedule.call_later(self._later(1.0), self._calm)

    def _calm(self) -> None:
        if not self._is_stopped:
            self._cluster.network.calm()
            self._cluster.trace.add(0, "calm")
