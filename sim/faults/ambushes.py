"""Faults that are aimed at a moment. An ambush waits for a cue, and then strikes the member that gave it.

A fault at a random time almost never falls between a vote and its sync, or between two membership changes. After a
strike, the ambush rests for a while, so that the cluster goes on. So frequent and rare actions are struck about as
often. A rare state may be struck the first time that a run reaches it.
"""

import random
from collections.abc import Callable
from typing import Final

from sim.faults.cues import Cue, Rare
from sim.settings import TORN_WRITE, Ambush
from sim.world.cluster import SimulatedCluster
from sim.world.process import SimulatedProcess

# An ambush lets some actions pass. Otherwise it would always strike the leader, which does most things first.
STRIKE_SHARE: Final = 0.4
# After the cue: at once, while its messages travel, or after their responses.
DELAYS_IN_ROUND_TRIPS: Final = (0.0, 0.0, 0.0, 0.5, 1.5)


class Ambushes:
    """`strike` causes a kind of trouble for a process."""

    def __init__(
        self, cluster: SimulatedCluster, rng: random.Random, strike: Callable[[str, SimulatedProcess], None]
    ) -> None:
        self._cluster = cluster
        self._rng = rng
        self._strike = strike
        self._waiting: list[Ambush] = []

    def start(self) -> None:
        self._cluster.cues.listener = self._on_cue
        for ambush in self._cluster.settings.ambushes:
            self._rest(ambush)

    def _rest(self, ambush: Ambush) -> None:
        self._cluster.schedule.call_later(self._rng.expovariate(1 / ambush.rest_seconds), self._waiting.append, ambush)

    def _on_cue(self, member: int, cue: Cue) -> None:
        cluster = self._cluster
        is_new = isinstance(cue, Rare) and cluster.cues.rare_counts[cue] == 1
        if is_new and cluster.settings.rare_troubles and self._rng.random() < STRIKE_SHARE:
            self._aim(member, cue, cluster.settings.rare_troubles)
        ambush = next((each for each in self._waiting if each.cue is cue), None)
        if ambush is not None and (isinstance(cue, Rare) or self._rng.random() < STRIKE_SHARE):
            self._waiting.remove(ambush)
            self._rest(ambush)
            self._aim(member, cue, ambush.troubles)

    def _aim(self, member: int, cue: Cue, troubles: tuple[str, ...]) -> None:
        trouble, settings = self._rng.choice(troubles), self._cluster.settings
        if trouble == TORN_WRITE:  # the member is in the middle of its turn, and its write may be next
            self._spring(member, cue, trouble)
        else:
            seconds = self._rng.choice(DELAYS_IN_ROUND_TRIPS) * (2 * settings.delay_seconds + settings.sync_seconds)
            self._cluster.schedule.call_later(seconds, self._spring, member, cue, trouble)

    def _spring(self, member: int, cue: Cue, trouble: str) -> None:
        victim = self._cluster.find(member)
        if victim is not None and victim.loop.is_alive:
            self._cluster.trace.add(member, "ambush", f"{trouble} after: {cue}")
            self._strike(trouble, victim)
