"""A simulated cluster without an operator: all machines have --auto-join, and start with empty disks.

Beside the listed machines there may be up to two more: one that is not listed, and one whose list also contains itself.
There may be a twin, too: a second process with the name and the peer URL of the first machine.

Checks, in addition to those of every run
  * No cluster is founded while a machine has the disk of another one, and no machine joins its neighbours' cluster.
  * A member id gets only one disk, unless all machines were without data in between. A wiped member that votes under
    its old id breaks this rule.
  * A machine asks only for the removal of an id of its own that has lost its disk.
  * After the faults, all machines become voters and publish their names, unless a quorum has lost its disks.
"""

import asyncio
import random
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial
from typing import Final

from etcdkit.base.ids import compute_member_id
from etcdkit.base.invariant import InvariantError
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.tickets import SecondCluster
from etcdkit.server.datadir.plan import Plan
from sim.checks.agreement import SharedHistory
from sim.workloads.watch_client import WatchClient
from sim.world.clock import ProcessLoop
from sim.world.cluster import SimulatedCluster
from sim.world.disk import Disk
from sim.world.host import SimulatedHost, list_members, number_of, peer_url
from sim.world.http import Application
from sim.world.machine import AbsentVolume, JoinedProcess, Machine
from sim.world.process import SimulatedProcess
from sim.world.volume import Volume

TWIN: Final = 99
TOKEN: Final = "simulated"
# How often members dial those whom they cannot reach. Real ones do it ten times a second.
DIAL_SECONDS: Final = 0.5


class AutoJoinCluster(SimulatedCluster):
    """See the top of the file. No machine runs before `boot`."""

    def _found(self) -> None:
        self.machines: dict[int, Machine] = {}
        self.on_step: Callable[[Machine, str], None] = lambda machine, step: None
        self._owners: dict[int, int] = {}  # member id -> its machine, for ids that were given a disk
        self._wiped: set[int] = set()  # ids that lost their disk or their ticket
        self._histories: dict[int, SharedHistory] = {}  # by cluster id
        self._first_machines: dict[int, Machine] = {}  # by cluster id
        self._allows_second_cluster = False
        count = self.settings.members
        for number in range(1, count + 1 + self.settings.later_machines):
            listed = [*range(1, count + 1), *([number] if number == count + 2 else [])]
            self.add_machine(number, number, listed)
        if self.settings.has_twin:
            self.add_machine(TWIN, 1, range(1, count + 1))
        self.schedule.call_later(DIAL_SECONDS, self._dial)

    def add_machine(self, number: int, named_after: int, listed: Collection[int], token: str = TOKEN) -> Machine:
        config = Config(
            name=f"m{named_after}",
            initial_advertise_peer_urls=(peer_url(named_after),),
            initial_cluster_token=token,
            initial_cluster=list_members(listed),
            auto_join=True,
        )
        address = compute_member_id(config.initial_advertise_peer_urls, token) if number in listed else number
        machine = Machine(number=number, config=config, address=address)
        self.machines[number] = machine
        if address != number:
            self.trace.names[address] = number
        return machine

    def _note_step(self, machine: Machine, step: str) -> None:
        self.trace.add(machine.address, "step", step)
        if machine.absent is not None and step.startswith("removing"):
            machine.absent.is_given_up = True
        self.on_step(machine, step)

    # -- processes

    def boot(self, machine: Machine) -> None:
        """Run a machine's command line, unless it runs."""
        if machine.starting or machine.is_off or machine.address in self.processes:
            return
        host = machine.starting = SimulatedHost(
            self._context,
            number=machine.number,
            address=machine.address,
            config=machine.config,
            volume=machine.volume,
            wall_ns=self.schedule.wall_ns,
            rng=random.Random(self.rng.random()),
            find_process=self.find,
            on_step=partial(self._note_step, machine),
            clock_rate=1.0 + self.settings.clock_skew * (2 * self.rng.random() - 1),
        )
        host.on_created = partial(self._note_files, machine)
        host.start(partial(self._on_started, machine))

    def _on_started(self, machine: Machine, start: asyncio.Task[Plan]) -> None:
        try:
            if start.result().facts.log.is_intact:
                super().start(machine.address)
            else:  # a moment later, so that a fault can come first
                self.schedule.call_later(0.02, self.start, machine.address)
        except SecondCluster:
            self.trace.add(machine.address, "refuse", "it has founded a second cluster")
        machine.starting = None

    def _find_machine(self, address: int) -> Machine | None:
        return next((machine for machine in self.machines.values() if machine.address == address), None)

    def start(self, member: int) -> None:
        machine = self._find_machine(member)
        if machine is not None:
            self.boot(machine)

    def crash(self, member: int, *, power: bool) -> None:
        machine = self._find_machine(member)
        if machine is not None and machine.starting:
            self.trace.add(member, "crash", "during the start")
            machine.starting.loop.kill()
            machine.starting = None
        super().crash(member, power=power)

    def wipe(self, machine: Machine) -> None:
        self._lose_data(machine, "wipe")
        machine.volume = Volume()

    def break_log(self, machine: Machine) -> None:
        """Crash a machine, which then finds its log corrupt."""
        self._lose_data(machine, "corrupt")
        machine.volume.is_log_corrupt = True

    def _lose_data(self, machine: Machine, event: str) -> None:
        self.crash(machine.address, power=True)
        self.trace.add(machine.address, event)
        self.disks.pop(machine.address, None)
        self._wiped.add(machine.address)
        self.removed.discard(machine.address)
        if not self.disks:
            self._owners.clear()

    def detach(self, machine: Machine) -> None:
        """Crash a machine, and take its volume away until `attach`. Meanwhile it has an empty disk."""
        self.trace.add(machine.address, "detach")
        machine.absent = AbsentVolume(member_id=machine.address, volume=machine.volume)
        self.wipe(machine)

    def attach(self, machine: Machine) -> None:
        """Crash a machine, and mount its volume again. That hides what it has written without it."""
        absent, machine.absent = machine.absent, None
        assert absent is not None and absent.volume.disk is not None
        self.wipe(machine)
        self.trace.add(absent.member_id, "attach")
        machine.address, machine.volume = absent.member_id, absent.volume
        self._owners[absent.member_id], self.disks[absent.member_id] = machine.number, absent.volume.disk
        if not absent.is_given_up:
            self._wiped.discard(absent.member_id)

    def switch_off(self) -> None:
        """Cut the power of all machines. From now on there may be a second cluster, and no client is served."""
        self._allows_second_cluster = True
        self._owners.clear()
        for machine in self.machines.values():
            machine.is_off, machine.absent = True, None
            self.crash(machine.address, power=True)

    def switch_on(self, machine: Machine) -> None:
        machine.is_off = False
        self.boot(machine)

    def _on_exit(self, process: SimulatedProcess) -> None:
        """If the member was removed, do what its error says: move the data away, and start it again."""
        machine = self._find_machine(process.member_id)
        super()._on_exit(process)
        if process.is_removed and machine is not None:
            self.wipe(machine)
            self.schedule.call_later(DIAL_SECONDS, self.boot, machine)

    def end(self) -> None:
        super().end()
        for machine in self.machines.values():
            if machine.starting:
                machine.starting.loop.kill()

    def _note_files(self, machine: Machine) -> None:
        """Check the log that a start has created."""
        disk, cluster = machine.volume.disk, machine.volume.cluster
        assert disk is not None and cluster is not None
        member_id, is_founder = cluster.member_id, not disk.remotes
        if not is_founder:
            self.trace.names[member_id] = 100 * self.trace.counts["files"] + machine.number
        elif not self._allows_second_cluster and any(
            each.cluster_id != disk.cluster_id for each in self.disks.values()
        ):
            raise InvariantError(f"machine {machine.number} founds a second cluster")
        if self._first_machines.setdefault(disk.cluster_id, machine).is_neighbour != machine.is_neighbour:
            raise InvariantError(f"machine {machine.number} joins a foreign cluster")
        # A founding without a leader leaves only votes behind, so the clients' history serves the next one, too.
        history = SharedHistory() if self._allows_second_cluster else self.history
        if disk.cluster_id not in self._histories:
            self._histories[disk.cluster_id] = history
            history.forget_votes()
        if member_id in self._owners:
            raise InvariantError(f"machine {machine.number} starts with an empty disk under an id that had data")
        self._owners[member_id], self.disks[member_id], machine.address = machine.number, disk, member_id
        self._wiped.discard(member_id)

    def _make_process(self, member: int, disk: Disk, rng: random.Random) -> SimulatedProcess:
        machine = self._find_machine(member)
        assert machine is not None and machine.starting is not None
        context = replace(self._context, history=self._histories[disk.cluster_id])
        return JoinedProcess(
            context, machine, machine.starting, self._incarnations, disk, rng, self._on_exit, self._check_removal
        )

    def _check_removal(self, number: int, member_id: int) -> None:
        if member_id in self.disks or self._owners.get(member_id, number) != number:
            self.schedule.fail(InvariantError(f"machine {number} removes a member that has data, or is another's"))

    def _start_added(self) -> None:
        """No operator adds them: they add themselves."""

    # -- the network

    def addresses(self) -> list[int]:
        return sorted({*self.processes, *(each.address for each in self.machines.values() if each.starting)})

    def cluster_of(self, member: int) -> int:
        return self.disks[member].cluster_id if member in self.disks else 0

    def connect(self, watcher: WatchClient, rng: random.Random) -> SimulatedProcess | None:
        return None if self._allows_second_cluster else super().connect(watcher, rng)

    def choose_member(self, rng: random.Random) -> int:
        return rng.choice(sorted(self.processes) or [machine.address for machine in self.machines.values()])

    def _find_application(self, host: str) -> tuple[int, tuple[ProcessLoop, Application] | None]:
        machine = self.machines[number_of(host)]
        if machine.starting and machine.starting.application:
            return machine.address, (machine.starting.loop, machine.starting.application)
        process = self.processes.get(machine.address)
        return machine.address, None if process is None else (process.loop, process.application)

    def _dial(self) -> None:
        """Raft's messages go by id, and stay in their cluster. Real members dial any process by its URL."""
        self.schedule.call_later(DIAL_SECONDS, self._dial)
        for caller in self.running():
            urls = {url for member in caller.server.membership.get_members() for url in member.peer_urls}
            for machine in self.machines.values():
                if peer_url(machine.number) not in urls or self.network.is_cut(caller.member_id, machine.address):
                    continue
                called = self.processes.get(machine.address)
                if machine.starting and machine.starting.on_raft_call:
                    machine.starting.loop.enter(machine.starting.on_raft_call)
                elif called is not None and called.server.cluster_id != caller.server.cluster_id:
                    called.loop.enter(called.server.peers.on_foreign_call, [peer_url(caller.number)])

    # -- the state of the cluster

    def has_valid_disk(self, machine: Machine) -> bool:
        """Return whether it has data, and has not asked for the removal of that id."""
        return machine.address in self.disks and machine.address not in self._wiped

    def has_quorum_of_disks(self, *, without: int = 0) -> bool:
        """Return whether most voters have kept their disks, in each configuration that a process has or may get."""
        for process in self.processes.values():
            state = process.server.raft.conf_state
            for voters in (state.voters, *([*state.voters, each] for each in state.learners if without)):
                if voters and 2 * sum(voter not in self._wiped and voter != without for voter in voters) <= len(voters):
                    return False
        return True

    def is_beyond_repair(self) -> bool:
        return self.leader() is None and (not self.has_quorum_of_disks() or self._has_only_empty_learners())

    def _has_only_empty_learners(self) -> bool:
        """Return whether all remaining disks are of learners that got no log, and so know no configuration."""
        empty = {member for member, process in self.processes.items() if not process.server.raft.conf_state.voters}
        return bool(empty) and empty == self.disks.keys()

    def is_complete(self) -> bool:
        """Return whether all machines are voters, and have published their names.

        Until then members may show different names: as in etcd 3.5, a snapshot has a founder's name only afterwards.
        """
        leader = self.leader()
        if leader is None or not _knows_all_names(leader):
            return False
        wanted = {machine.address for machine in self.machines.values() if machine.number != TWIN}
        return set(leader.server.raft.conf_state.voters) == wanted == self.processes.keys() - self._wiped


def _knows_all_names(process: SimulatedProcess) -> bool:
    return all(member.client_urls for member in process.server.membership.get_members())
