"""Empty hosts found a cluster with the shipped start. Then volumes vanish and return, and a flag is forgotten.

    a store is corrupt                                        it is rebuilt, or fetched from a donor
    a minority starts without its volumes, or all hosts do    they are refused; all found another cluster
    some of the volumes return, then all                      the majority serves, then all do
    one host keeps --force-new-cluster                        it is refused, also once its peers are off

founding.py has the losses that come in the middle of a founding.

Checks, in addition to those of sim.world.hosts
  * A host does not open its files while its volume is missing, and its peers have theirs.
  * --force-new-cluster does not open the files beside a quorum, nor at a retry. It does in a real recovery.
"""

import random
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from etcdkit.base.invariant import InvariantError
from sim.faults.planted import NO_FAULTS
from sim.settings import Settings
from sim.trace import Trace
from sim.world.clock import Schedule
from sim.world.hosts import HostCluster, Site, settings_for_hosts
from sim.world.volume import Volume

# The seeds that end in this digit have this run.
VOLUMES_DIGIT: Final = 6
PHASE_SECONDS: Final = 5.0
# A service manager retries several times in it.
RETRIES_SECONDS: Final = 8.0


class VolumeFaults:
    """See the top of the file."""

    def __init__(self, cluster: HostCluster, rng: random.Random) -> None:
        self._cluster, self._rng, self._sites = cluster, rng, cluster.sites
        self._barred: dict[Site, str] = {}  # why each must not open its files
        self._missing: dict[Site, Volume] = {}
        cluster.on_opened = self._check_opened

    def found(self) -> None:
        self._restart(self._sites)
        self._wait_serving(self._sites)
        self._cluster.wait_until(
            lambda: all(len(site.volume.list_served()) == len(self._sites) for site in self._sites),
            "the stores do not have all members",
        )

    def break_store(self) -> None:
        self._cluster.break_store(self._rng.choice(self._sites))
        self._cluster.run_with_faults(self._rng.random() * PHASE_SECONDS)
        self._wait_serving(self._sites)

    def lose_minority(self) -> None:
        lost = self._rng.sample(self._sites, self._rng.randint(1, len(self._sites) // 2))
        self._barred = dict.fromkeys(lost, "without its volume")
        self._detach(lost)
        self._restart(self._sites)
        self._cluster.wait_until(lambda: all(site.refusal for site in lost), "a host without its volume is not refused")
        self._barred = {}
        self._attach(lost)
        self._restart(lost)
        self._wait_serving(self._sites)

    def lose_all(self) -> None:
        self._detach(self._sites)
        self.found()
        back = self._rng.sample(self._sites, self._rng.randrange(1, len(self._sites)))
        rest = [site for site in self._sites if site not in back]
        self._attach(back)
        self._restart(back)
        self._wait_serving(max(back, rest, key=len))
        self._attach(rest)
        self._restart(rest)
        self._wait_serving(self._sites)

    def forget_force(self) -> None:
        """Without faults: a peer that does not answer counts as lost."""
        cluster, forced = self._cluster, self._rng.choice(self._sites)
        others = [site for site in self._sites if site is not forced]
        self._barred = {forced: "with --force-new-cluster, although its peers have had a quorum"}
        self._set_force(forced, True)
        cluster.wait_until(lambda: bool(forced.refusal), "--force-new-cluster is not refused")
        cluster.switch_off(others)
        cluster.schedule.run_until(cluster.schedule.now + RETRIES_SECONDS)
        self._barred = {}
        self._set_force(forced, False)
        cluster.wait_until(lambda: cluster.find_process(forced) is not None, "the start without the flag is refused")
        self._set_force(forced, True)
        cluster.wait_until(lambda: cluster.find_process(forced) is not None, "a real recovery does not start")

    def _set_force(self, site: Site, is_forced: bool) -> None:
        self._cluster.switch_off([site])
        site.config = replace(site.config, force_new_cluster=is_forced)
        self._cluster.switch_on([site])

    def _detach(self, sites: Sequence[Site]) -> None:
        self._cluster.switch_off(sites)
        for site in sites:
            self._cluster.trace.add(site.address, "detach")
            self._missing[site] = self._cluster.mount(site, Volume())

    def _attach(self, sites: Sequence[Site]) -> None:
        """That hides what each host has written without its volume."""
        self._cluster.switch_off(sites)
        for site in sites:
            self._cluster.trace.add(site.address, "attach")
            self._cluster.mount(site, self._missing.pop(site))

    def _restart(self, sites: Sequence[Site]) -> None:
        self._cluster.switch_off(sites)
        self._cluster.switch_on(sites)
        self._cluster.run_with_faults(self._rng.random() * PHASE_SECONDS)

    def _wait_serving(self, sites: Sequence[Site]) -> None:
        self._cluster.wait_until(lambda: all(map(self._cluster.does_serve, sites)), "not all hosts serve")

    def _check_opened(self, site: Site) -> None:
        if site in self._barred:
            raise InvariantError(f"host {site.number} starts {self._barred[site]}")


def has_volumes(seed: int) -> bool:
    return seed % 10 == VOLUMES_DIGIT


def run_volumes(usual: Settings, rng: random.Random, schedule: Schedule, trace: Trace) -> None:
    """Run with the timing and the limits of `usual`. Raise the fault."""
    cluster = HostCluster(settings_for_hosts(usual, rng), rng, schedule, trace, NO_FAULTS)
    try:
        volumes = VolumeFaults(cluster, rng)
        volumes.found()
        rng.choice((volumes.break_store, volumes.lose_minority, volumes.lose_all))()
        if rng.random() < 0.5:
            volumes.forget_force()
    finally:
        cluster.end()
