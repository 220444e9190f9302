"""One backup is restored twice, on hosts whose clocks differ. They start in any order, and faults hit them.

Each restore has --initial-cluster or not, and a chosen bump or not. A minority may start late, and may miss the second
restore: then it goes on with what it has, which may be no more than a vote. A store may become corrupt before that.
In some runs, each host lists only itself instead, as after a kubeadm upgrade.

Checks, in addition to those of sim.world.hosts
  * Unless the bump is chosen, no write after the second restore has a revision of one before it.
  * A quorum serves after a restore with --initial-cluster. After one without it, none does before all have started.
  * A late member serves. One that has served, and missed the second restore, does so only after its own restore.
  * Of the hosts that list only themselves, exactly one serves, or all are refused.
"""

import random
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.server.bootstrap.former_members import FormerMembers
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.server.bootstrap.restore_record import RestoreOutcome, RestoreRecord
from etcdkit.server.bootstrap.revision_bump import BUMP_DEFAULT, read_clock
from sim.faults.planted import NO_FAULTS
from sim.settings import Settings
from sim.trace import Trace
from sim.world.clock import Schedule
from sim.world.host import list_members, peer_url, plan_restored
from sim.world.hosts import HostCluster, Site, settings_for_hosts
from sim.world.volume import BACKUP_KEY, Volume

# The seeds that end in this digit have this run.
RESTORES_DIGIT: Final = 4
PHASE_SECONDS: Final = 6.0
SKEWS_SECONDS: Final = (0.0, 0.0, 2.0, 3_600.0)
ALONE_SHARE: Final = 0.2
PLACEHOLDER: Final = plan_new_cluster({"default": ("http://localhost:2380",)}, "default", "etcd-cluster")


class Restores:
    """See the top of the file."""

    def __init__(self, cluster: HostCluster, rng: random.Random) -> None:
        self._cluster, self._rng, self._sites = cluster, rng, cluster.sites
        self._may_raise = rng.random() < 0.8
        self._has_members = rng.random() < 0.7
        self._skew_seconds = rng.choice(SKEWS_SECONDS)
        self._highest = self._used = 0  # revisions: of all writes, and of those before the second restore
        cluster.on_written = self._check_revision
        for site in self._sites:
            site.clock_seconds = rng.random() * self._skew_seconds

    def run_twice(self) -> None:
        self._restore_first()
        self._restore_again()

    def run_alone(self) -> None:
        """Without faults: a host that is off cannot be seen."""
        cluster, opened = self._cluster, set()

        def check_only_one(site: Site) -> None:
            opened.add(site.number)
            if len(opened) > 1:
                raise InvariantError(f"the restored hosts {sorted(opened)} both serve alone")

        cluster.on_opened, self._has_members = check_only_one, False
        for site in self._sites:
            site.config = replace(site.config, initial_cluster=list_members([site.number]))
        self._restore(self._sites)
        cluster.switch_on(self._sites)
        cluster.wait_until(
            lambda: all(site.refusal or cluster.does_serve(site) for site in self._sites),
            "a single member neither serves nor is refused",
        )

    def _restore_first(self) -> None:
        cluster, rng = self._cluster, self._rng
        self._restore(self._sites)
        late = self._choose_minority()
        self._start([site for site in self._sites if site not in late])
        if late and not self._has_members:
            if self._highest:
                raise InvariantError("a host serves before all start, after a restore without --initial-cluster")
            self._start(late)
        elif rng.random() < 0.7:  # otherwise some may be in the middle of the agreement at the second restore
            self._wait_serving([site for site in self._sites if site not in late])
            self._start(late)
        else:
            self._wait_first_write()
        if not any(site.is_off for site in self._sites) and rng.random() < 0.7:
            self._wait_serving(self._sites)
            if rng.random() < 0.5:
                cluster.break_store(rng.choice(self._sites))
                cluster.run_with_faults(rng.random() * PHASE_SECONDS)

    def _restore_again(self) -> None:
        cluster, rng = self._cluster, self._rng
        missed = self._choose_minority()
        restored = [site for site in self._sites if site not in missed]
        cluster.switch_off(restored if rng.random() < 0.5 else self._sites)
        cluster.schedule.run_until(cluster.schedule.now + 1.0)  # for the last responses
        self._used = self._highest
        for site in self._sites:  # the limit of the rule: no clock is behind the earlier restore
            site.clock_seconds += self._skew_seconds
        self._restore(restored)
        self._start(self._sites)
        if not self._has_members:  # one that waits for a donor does not say what it has restored, so all would wait
            self._restore([site for site in missed if site.volume.is_corrupt])
        self._wait_serving(restored)
        cluster.wait_until(lambda: all(map(_find_outcome, missed)), "a host that has never served takes no outcome")
        self._restore([site for site in missed if _find_outcome(site) != _find_outcome(restored[0])])
        self._wait_serving(self._sites)

    def _choose_minority(self) -> list[Site]:
        return self._rng.sample(self._sites, self._rng.choice((0, 1, len(self._sites) // 2)))

    def _restore(self, sites: Sequence[Site]) -> None:
        """Do what `etcdutl snapshot restore` does. A host that was on starts again."""
        cluster, revision = self._cluster, BACKUP_KEY.mod_revision + BUMP_DEFAULT
        for site in sites:
            was_on, time = not site.is_off, read_clock(cluster.wall_ns(site))
            cluster.switch_off([site])
            volume = Volume(
                restore_record=RestoreRecord(revision=revision, v2_index=0, may_raise=self._may_raise, time=time),
                former_members=FormerMembers([[peer_url(each.number)] for each in self._sites]),
            )
            volume.write_restore(plan_restored(site.planned if self._has_members else PLACEHOLDER, revision), revision)
            cluster.mount(site, volume)
            cluster.trace.add(site.planned.member_id, "restore")
            cluster.switch_on([site] if was_on else [])

    def _start(self, sites: Sequence[Site]) -> None:
        self._cluster.switch_on(sites)
        self._cluster.run_with_faults(self._rng.random() * PHASE_SECONDS)

    def _wait_first_write(self) -> None:
        self._cluster.wait_until(lambda: self._highest > 0, "no restored member serves")

    def _wait_serving(self, sites: Sequence[Site]) -> None:
        self._cluster.wait_until(lambda: all(map(self._cluster.does_serve, sites)), "not all restored members serve")

    def _check_revision(self, site: Site, revision: int) -> None:
        if self._may_raise and revision <= self._used:
            self._cluster.schedule.fail(InvariantError(f"host {site.number} repeats revision {revision}"))
        self._highest = max(self._highest, revision)


def _find_outcome(site: Site) -> RestoreOutcome | None:
    return site.volume.restore_record.outcome if site.volume.restore_record else None


def has_restores(seed: int) -> bool:
    return seed % 10 == RESTORES_DIGIT


def run_restores(usual: Settings, rng: random.Random, schedule: Schedule, trace: Trace) -> None:
    """Run with the timing and the limits of `usual`. Raise the fault."""
    cluster = HostCluster(settings_for_hosts(usual, rng), rng, schedule, trace, NO_FAULTS)
    try:
        restores = Restores(cluster, rng)
        (restores.run_alone if rng.random() < ALONE_SHARE else restores.run_twice)()
    finally:
        cluster.end()
