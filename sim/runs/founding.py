"""A cluster whose members start empty with --initial-cluster-state=new, and later start again without their volumes.

Each process begins with the shipped start. Beside the usual faults there are outages: all members lose power, some lose
their volumes, and all start in any order. The volumes return later.

A loss is chosen so that the remaining disks can reveal it (see `_can_be_noticed`). Any other loss looks like a first
start to every member. The run ends with such a loss: all members start without their volumes.

Checks, in addition to those of sim.world.hosts
  * A member whose volume is missing never writes a founding log.
  * A member that has never had a disk is not refused.
  * After the faults, members without their volumes are refused, and do not wait for ever.
  * With all volumes back, all members serve.
  * The founders get one cluster ID, and a founding without the volumes gets another one.
"""

import random
from collections.abc import Collection
from dataclasses import replace
from typing import Final

from etcdkit.base.invariant import InvariantError
from sim.faults.planted import NO_FAULTS
from sim.settings import SLOW_APPLY, Settings
from sim.trace import Trace
from sim.world.clock import Schedule
from sim.world.hosts import TROUBLES, HostCluster, Site, settings_for_hosts
from sim.world.volume import Volume

# The seeds that end in this digit have this run.
FOUNDING_DIGIT: Final = 2
OUTAGES: Final = 3
# About the time before an outage, and the time without the volumes after it.
PHASE_SECONDS: Final = 4.0
# This share of the founders dies just before it writes its log, and so starts late.
LATE_SHARE: Final = 0.3


class Outages:
    """See the top of the file."""

    def __init__(self, cluster: HostCluster, rng: random.Random) -> None:
        self._cluster, self._rng, self._sites = cluster, rng, cluster.sites
        self._missing: dict[Site, Volume] = {}
        self._has_founded_again = False
        cluster.on_opened, cluster.on_refused = self._check_opened, self._check_refused

    def run(self) -> None:
        cluster = self._cluster
        with cluster.faults(LATE_SHARE):
            cluster.switch_on(self._sites)
            for _ in range(OUTAGES):
                self._return_volumes()
                self._run_until_outage()
                self._lose_volumes(self._choose_loss())
                cluster.schedule.run_until(cluster.schedule.now + PHASE_SECONDS)
        cluster.wait_until(
            lambda: all(site.refusal for site in self._missing), "a member without its volume is not refused"
        )
        self._return_volumes()
        cluster.wait_until(lambda: all(map(cluster.does_serve, self._sites)), "not all founders serve")
        self._lose_volumes(self._sites)
        cluster.wait_until(lambda: self._has_founded_again, "the empty members found no cluster")

    def _run_until_outage(self) -> None:
        """Half of the outages come just as the last founder has published itself, before a store has that."""
        schedule, count = self._cluster.schedule, len(self._sites)
        is_aimed = self._rng.random() < 0.5 and len(self._list_with_log()) < count
        end = schedule.now + PHASE_SECONDS * (2 if is_aimed else 0.25 + self._rng.random())
        schedule.run_until(end, lambda: is_aimed and len(self._list_published()) == count)

    def _choose_loss(self) -> list[Site]:
        """Cut the power of all hosts, and return those that lose their volumes."""
        published, rng = self._list_published(), self._rng
        self._cluster.switch_off(self._sites)
        candidates = self._list_with_log()
        rng.shuffle(candidates)
        lost = candidates[: rng.choice((1, rng.randrange(1, len(self._sites))))]
        while lost and not self._can_be_noticed(lost, published):
            lost.pop()
        return lost

    def _can_be_noticed(self, lost: Collection[Site], published: set[int]) -> bool:
        """The kept stores list them all as served. Or they list any, and a quorum's logs have the one that is lost."""
        ids, with_log = {site.address for site in lost}, self._list_with_log()
        known = {each for site in with_log if site not in lost for each in site.volume.list_served()}
        has_quorum = 2 * (len(with_log) - 1) > len(self._sites)
        return ids <= known or (len(ids) == 1 and bool(known) and ids <= published and has_quorum)

    def _list_with_log(self) -> list[Site]:
        return [site for site in self._sites if site.volume.disk is not None]

    def _list_published(self) -> set[int]:
        """Return the members whose client URLs any process has applied."""
        lists = [process.server.membership.get_members() for process in self._cluster.processes.values()]
        return {member.id for each in lists for member in each if member.client_urls}

    def _lose_volumes(self, lost: Collection[Site]) -> None:
        self._cluster.switch_off(self._sites)
        for site in lost:
            self._cluster.trace.add(site.address, "detach")
            self._missing[site] = self._cluster.mount(site, Volume())
        self._cluster.switch_on(self._sites)

    def _return_volumes(self) -> None:
        self._cluster.switch_off(self._missing)
        for site, volume in self._missing.items():
            self._cluster.trace.add(site.address, "attach")
            self._cluster.mount(site, volume)
        self._cluster.switch_on(self._missing)
        self._missing.clear()

    def _check_opened(self, site: Site) -> None:
        own = _list_cluster_ids([site.volume])
        if len(self._missing) == len(self._sites):
            if own <= _list_cluster_ids(self._missing.values()):
                raise InvariantError(f"host {site.number} founds an empty cluster under the ID of the missing volumes")
            self._has_founded_again = True
        elif site in self._missing:
            raise InvariantError(f"host {site.number} has lost its volume, and starts as a founder")
        elif own != _list_cluster_ids([each.volume for each in self._sites]):
            raise InvariantError(f"host {site.number} founds a cluster with another ID than its peers")

    def _check_refused(self, site: Site) -> None:
        if site not in self._missing:
            raise InvariantError(f"host {site.number} is refused at its first start: {site.refusal}")


def _list_cluster_ids(volumes: Collection[Volume]) -> set[int]:
    return {volume.disk.cluster_id for volume in volumes if volume.disk is not None}


def has_founding(seed: int) -> bool:
    return seed % 10 == FOUNDING_DIGIT


def run_founding(usual: Settings, rng: random.Random, schedule: Schedule, trace: Trace) -> None:
    """Run with the timing and the limits of `usual`. Raise the fault."""
    settings = replace(settings_for_hosts(usual, rng), troubles=(*TROUBLES, SLOW_APPLY))
    cluster = HostCluster(settings, rng, schedule, trace, NO_FAULTS)
    try:
        Outages(cluster, rng).run()
    finally:
        cluster.end()
