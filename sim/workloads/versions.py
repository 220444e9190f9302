"""An operator who upgrades and downgrades a simulated cluster by etcd's procedures, while the nemesis causes faults.

    upgrade      restart one member after the other with the next `--behave-as`; the leader raises the version
    downgrade    enable it, wait until all members have the lower storage version, then restart them in the same way

Between two steps, members may go back to `auto`. After the faults have ended, the step that has begun must end.
Then no member may keep an entry that sets a higher version: upstream's etcd stops if it replays one, or is sent one.
"""

import random
from typing import Final

from etcdkit.base.behavior import AUTO, BEHAVIORS, Behavior
from etcdkit.server.datadir.logged_versions import find_versions
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.state.request.proposal import CLUSTER_VERSION_SET
from sim.world.cluster import SimulatedCluster
from sim.world.process import SimulatedProcess

POLL_SECONDS: Final = 0.4
_ROWS: Final = tuple(BEHAVIORS.values())


class VersionOperator:
    """Decides from the state of the members alone, so it goes on after any crash and includes new members."""

    def __init__(self, cluster: SimulatedCluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        # Members may be founded with two neighbouring versions, which is an upgrade that has begun.
        self._target = BEHAVIORS[max(cluster.settings.founding_versions)]
        self._is_downgrade = False
        self._is_stopped = self._has_ended = False

    def start(self) -> None:
        self._cluster.schedule.call_later(POLL_SECONDS, self._poll)

    def stop(self) -> None:
        """Begin no further step."""
        self._is_stopped = True

    def end(self) -> None:
        """Do nothing more."""
        self._has_ended = True

    def is_done(self) -> bool:
        """Return whether the step has ended, or waits as it must for a member that never started."""
        leader = self._cluster.leader()
        if leader is None or self._has_absent_member(leader):
            return leader is not None
        return self._has_arrived(leader) and not any(map(self._keeps_higher_version, self._find_members(leader)))

    def _keeps_higher_version(self, process: SimulatedProcess) -> bool:
        """Return whether such an entry is in the log in memory, or after the snapshot from which it would restart."""
        kept_after = min(process.server.raft_core.log.first_index() - 1, process.wal.durable.snapshot_index)
        versions = find_versions(self._cluster.history.list_applied(kept_after))
        return any(kind == CLUSTER_VERSION_SET and value > self._target.cluster_version for kind, value in versions)

    def _poll(self) -> None:
        if self._has_ended:
            return
        self.start()
        leader = self._cluster.leader()
        if leader is None or self._has_absent_member(leader):
            return
        members = self._find_members(leader)
        if self._has_arrived(leader):
            if not self._is_stopped:
                self._begin_step(members)
        elif self._is_downgrade and not all(self._has_target_data(each) for each in members):
            if not leader.server.membership.downgrade_target and not self._has_target_data(leader):
                through = self._rng.choice(list(self._cluster.running()))
                downgrades, name = through.server.cluster.downgrades, self._target.name
                self._cluster.ask_member(
                    through, f"downgrade to {name}", lambda: downgrades.enable(name, recheck=always_permitted)
                )
        elif members and not any(each.is_stopping for each in members):
            self._restart_next(members)

    def _has_absent_member(self, leader: SimulatedProcess) -> bool:
        return any(member.id not in self._cluster.disks for member in leader.server.membership.get_members())

    def _find_members(self, leader: SimulatedProcess) -> list[SimulatedProcess]:
        """Return the processes of all members; none if one is down."""
        found = [self._cluster.find(member.id) for member in leader.server.membership.get_members()]
        return [] if None in found else [each for each in found if each is not None]

    def _has_target_data(self, process: SimulatedProcess) -> bool:
        membership = process.server.membership
        return membership.version == membership.storage_version == self._target.cluster_version

    def _has_arrived(self, leader: SimulatedProcess) -> bool:
        members = self._find_members(leader)
        return bool(members) and all(
            self._has_target_data(each)
            and _behavior(each) is self._target
            and not each.server.membership.downgrade_target
            for each in members
        )

    def _begin_step(self, members: list[SimulatedProcess]) -> None:
        cluster, position = self._cluster, _ROWS.index(self._target)
        cluster.trace.add(0, "version", self._target.name)
        for each in members:
            cluster.behave_as[each.member_id] = self._rng.choice((AUTO, self._target.name))
        following = self._rng.choice([each for each in (position - 1, position + 1) if 0 <= each < len(_ROWS)])
        self._target, self._is_downgrade = _ROWS[following], following < position
        # A new member must be able to read all entries and snapshots that can exist during this step.
        cluster.behave_as[0] = _ROWS[max(position, following)].name

    def _restart_next(self, members: list[SimulatedProcess]) -> None:
        cluster, rng = self._cluster, self._rng
        waiting = [each.member_id for each in members if _behavior(each) is not self._target]
        if not waiting:
            return
        member = rng.choice(waiting)
        cluster.behave_as[member] = AUTO if self._is_downgrade and rng.random() < 0.5 else self._target.name
        cluster.trace.add(member, "behave as", cluster.behave_as[member])
        if rng.random() < 0.5:
            cluster.stop(member)
        else:
            cluster.crash(member, power=rng.random() < 0.5)
            cluster.schedule.call_later(rng.expovariate(1 / POLL_SECONDS), cluster.start, member)


def _behavior(process: SimulatedProcess) -> Behavior:
    return process.server.settings.behavior
