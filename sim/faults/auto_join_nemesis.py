"""The nemesis of a cluster with --auto-join: it adds wiped and absent disks, corrupt logs, and faults in steps.

It keeps a quorum of disks, except in runs with `loses_quorum`: there it once wipes most disks while the other members
are down, which is when a second cluster would be founded.
"""

import random
from typing import Final

from sim.faults.nemesis import Nemesis
from sim.world.auto_join import TWIN, AutoJoinCluster
from sim.world.machine import Machine

BOOT_SECONDS: Final = 0.5
WIPE_SECONDS: Final = 4.0
ABSENT_SECONDS: Final = 2.0
# Of the lost disks. Such a member never founds, so the cluster must have had a leader.
CORRUPT_LOG_SHARE: Final = 0.3
# Longer than a founding takes.
OUTAGE_SECONDS: Final = 5.0


class AutoJoinNemesis(Nemesis):
    """See the top of the file."""

    def __init__(self, cluster: AutoJoinCluster, rng: random.Random) -> None:
        super().__init__(cluster, rng)
        self._site = cluster
        cluster.on_step = self._on_step

    def start(self) -> None:
        super().start()
        site, settings = self._site, self._site.settings
        for machine in site.machines.values():
            is_late = machine.number > settings.members and self._rng.random() < 0.5
            self._boot_later(machine, settings.chaos_seconds / 3 if is_late else BOOT_SECONDS)
        site.schedule.call_later(self._later(WIPE_SECONDS), self._wipe_one)
        if settings.loses_quorum:
            site.schedule.call_later(settings.chaos_seconds - OUTAGE_SECONDS, self._wipe_most)

    def stop(self) -> None:
        super().stop()
        for machine in self._site.machines.values():
            self._site.boot(machine)
            if machine.starting:
                machine.starting.loop.resume()

    def _boot_later(self, machine: Machine, seconds: float = BOOT_SECONDS) -> None:
        self._site.schedule.call_later(self._later(seconds), self._site.boot, machine)

    def _on_step(self, machine: Machine, step: str) -> None:
        """Strike before the step's request has arrived, before its answer has, or just after that."""
        settings = self._site.settings
        if self._rng.random() < settings.step_fault_share * (0.2 if step.startswith("waiting") else 1.0):
            seconds = self._rng.choice((0.0, 0.01, self._later(2 * settings.delay_seconds), self._later(0.2)))
            self._site.schedule.call_later(seconds, self._strike_machine, machine)

    def _strike_machine(self, machine: Machine) -> None:
        site, chance = self._site, self._rng.random()
        if self._is_stopped:
            return
        if chance < 0.15:
            self._partitions.cut_anywhere()
        elif chance < 0.3 and machine.starting:
            site.trace.add(machine.address, "pause")
            machine.starting.loop.pause()
            site.schedule.call_later(self._later(2.0), machine.starting.loop.resume)
        elif chance < 0.45:
            self._wipe_if_safe(machine)
        else:
            site.crash(machine.address, power=True)
            self._boot_later(machine)

    def _wipe_one(self) -> None:
        if not self._is_stopped:
            self._site.schedule.call_later(self._later(WIPE_SECONDS), self._wipe_one)
            self._wipe_if_safe(self._rng.choice(list(self._site.machines.values())))

    def _wipe_if_safe(self, machine: Machine) -> None:
        site = self._site
        if not self._can_spare_disk(machine):
            return
        is_late = site.settings.has_late_volumes and site.history.has_had_leader and machine.absent is None
        if is_late and site.has_valid_disk(machine):
            site.detach(machine)
            site.schedule.call_later(self._later(ABSENT_SECONDS), self._attach, machine)
        elif site.history.has_had_leader and site.has_valid_disk(machine) and self._rng.random() < CORRUPT_LOG_SHARE:
            site.break_log(machine)
        else:
            site.wipe(machine)
        self._boot_later(machine)

    def _attach(self, machine: Machine) -> None:
        site, volume = self._site, machine.absent
        if self._is_stopped or volume is None:
            return
        # A removal that is still on its way could take effect after the run has seen all machines as voters.
        is_removed = any(each.server.membership.is_removed(volume.member_id) for each in site.running())
        if (is_removed or not volume.is_given_up) and self._can_spare_disk(machine):
            site.attach(machine)
            self._boot_later(machine)
        else:
            site.schedule.call_later(self._later(BOOT_SECONDS), self._attach, machine)

    def _can_spare_disk(self, machine: Machine) -> bool:
        site = self._site
        # The configurations of members that are down are not known here.
        are_all_up = site.disks.keys() - {machine.address} <= site.processes.keys()
        listed = [site.machines[number] for number in range(1, site.settings.members + 1)]
        is_last = not any(site.has_valid_disk(each) for each in listed if each is not machine)
        is_needed = is_last and site.history.has_had_leader
        return are_all_up and not is_needed and site.has_quorum_of_disks(without=machine.address)

    def _wipe_most(self) -> None:
        site = self._site
        listed = [machine for machine in site.machines.values() if machine.number <= site.settings.members]
        survivors = [machine for machine in listed if machine.address in site.disks]
        if not survivors:
            return
        survivor = self._rng.choice(survivors)
        for machine in site.machines.values():
            if machine in listed and machine is not survivor:
                site.wipe(machine)
                self._boot_later(machine, 0.1)
            elif machine.number != TWIN:
                site.crash(machine.address, power=True)
