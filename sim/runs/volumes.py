"""Empty hosts found a cluster with the shipped start. Then volumes vanish and return, and a flag is forgotten.

    a store is corrupt                                        it is rebuilt, or fetched from a donor
    a minority starts without its volumes, or all hosts do    they are refused; all found another cluster
    some of the volumes return, then all                      the majority serves, then all do
    a host loses its log, or gets an old copy of it           it waits while a voter is off, and then serves
    one host keeps --force-new-cluster                        it is refused, also once its peers are off

founding.py has the losses that come in the middle of a founding.

Checks, in addition to those of sim.world.hosts
  * A host does not open its files while its volume is missing, and its peers have theirs.
  * A host that has lost entries does not open its files while a voter is off: that may have the only copy of a write.
  * --force-new-cluster does not open the files beside a quorum, nor at a retry. It does in a real recovery.
"""

import random
from collections.abc import Sequence
from copy import deepcopy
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

    def lose_log(self) -> None:
        """All hosts lose power. One comes back empty, and with the state `existing`."""
        cluster, (lost, silent) = self._cluster, self._rng.sample(self._sites, 2)
        cluster.schedule.run_until(cluster.schedule.now + 1.0)  # for the stores' commits
        cluster.switch_off(self._sites)
        if not all(lost.address in site.volume.list_served() for site in self._sites):
            # The power cut has taken the only sign that it has run, so a loss could not be noticed.
            self._restart(self._sites)
            self._wait_serving(self._sites)
            return
        cluster.lose_entries(lost, Volume())
        lost.config = replace(lost.config, initial_cluster_state="existing")
        self._hold_back(lost, silent)

    def roll_back(self) -> None:
        """A follower restarts with an old copy of its volume. Without faults: only the same leader reveals that."""
        cluster, leader = self._cluster, self._cluster.leader()
        silent = next((site for site in self._sites if leader and cluster.find_process(site) is leader), None)
        if leader is None or silent is None:
            return
        lost, term = self._rng.choice([site for site in self._sites if site is not silent]), leader.server.raft.term
        cluster.switch_off([lost])
        old = deepcopy(lost.volume)
        cluster.switch_on([lost])
        self._wait_serving([lost])
        cluster.schedule.run_until(cluster.schedule.now + 1.0)  # for its acknowledgements
        if cluster.leader() is not leader or leader.server.raft.term != term:
            return
        cluster.switch_off([lost])
        cluster.lose_entries(lost, old)
        cluster.switch_on([lost])
        # A snapshot that is on its way can also heal it before the next heartbeat.
        cluster.wait_until(
            lambda: bool(old.repair_record.lost_id) or cluster.leader() is not leader or cluster.does_serve(lost),
            "no loss of entries is recorded",
        )
        if old.repair_record.lost_id:
            cluster.switch_off([silent])
            self._hold_back(lost, silent)

    def _hold_back(self, lost: Site, silent: Site) -> None:
        """Start all hosts but one that is off, and then that one, too."""
        self._barred = {lost: "with lost entries, although a voter is off"}
        self._cluster.switch_on(site for site in self._sites if site is not silent)
        self._cluster.run_with_faults(self._rng.random() * RETRIES_SECONDS)
        self._barred = {}
        self._restart([silent])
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


FAULTS: Final = (
    VolumeFaults.break_store,
    VolumeFaults.lose_minority,
    VolumeFaults.lose_all,
    VolumeFaults.lose_log,
    VolumeFaults.roll_back,
)


def has_volumes(seed: int) -> bool:
    return seed % 10 == VOLUMES_DIGIT


def run_volumes(usual: Settings, rng: random.Random, schedule: Schedule, trace: Trace) -> None:
    """Run with the timing and the limits of `usual`. Raise the fault."""
    settings, fault = settings_for_hosts(usual, rng), rng.choice(FAULTS)
    if fault is VolumeFaults.lose_log:  # as for a late founder: with the shipped limit, the first entries come together
        settings = replace(settings, entries_per_message_bytes=1 << 20)
    cluster = HostCluster(settings, rng, schedule, trace, NO_FAULTS)
    try:
        volumes = VolumeFaults(cluster, rng)
        volumes.found()
        fault(volumes)
        if rng.random() < 0.5:
            volumes.forget_force()
    finally:
        cluster.end()
