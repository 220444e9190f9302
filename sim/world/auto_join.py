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

import logging
import random
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import partial
from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.embed.start.tickets import Tickets
from etcdkit.pb.raft_values import HardState
from etcdkit.server.bootstrap.recover import Identity
from sim.checks.agreement import SharedHistory
from sim.workloads.watch_client import WatchClient
from sim.world.clock import ProcessLoop
from sim.world.cluster import SimulatedCluster
from sim.world.disk import Disk, fresh_disk
from sim.world.http import Application
from sim.world.machine import AbsentVolume, JoinedProcess, Machine, WaitingProcess, peer_url
from sim.world.process import SimulatedProcess

TWIN: Final = 99
TOKEN: Final = "simulated"
# How often members dial those whom they cannot reach. Real ones do it ten times a second.
DIAL_SECONDS: Final = 0.5


class StepHandler(logging.Handler):
    """Passes on the log lines of --auto-join: each one is a step."""

    def __init__(self, on_step: Callable[[str], None]) -> None:
        super().__init__()
        self._on_step = on_step

    def emit(self, record: logging.LogRecord) -> None:
        reason = getattr(record, "fields", {}).get("reason", "")
        self._on_step(f"{record.msg.removeprefix('auto-join: ')} {reason}".rstrip())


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
        identity = Identity(
            name=f"m{named_after}",
            initial_advertise_peer_urls=(peer_url(named_after),),
            initial_cluster_token=token,
            initial_cluster={f"m{each}": (peer_url(each),) for each in listed},
        )
        address = identity.new_cluster().member_id if number in listed else number
        machine = Machine(number=number, identity=identity, address=address, log=logging.Logger("auto-join"))
        machine.log.addHandler(StepHandler(partial(self._note_step, machine)))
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
        """Run a machine's command line, unless it runs, or would refuse to."""
        if machine.waiting is not None or machine.is_off or machine.tickets.former_cluster:
            return
        if machine.address in self.disks:
            super().start(machine.address)
            return
        rng = random.Random(self.rng.random())
        machine.waiting = WaitingProcess(self._context, machine, rng, partial(self._create_files, machine))

    def _find_machine(self, address: int) -> Machine | None:
        return next((machine for machine in self.machines.values() if machine.address == address), None)

    def start(self, member: int) -> None:
        machine = self._find_machine(member)
        if machine is not None:
            self.boot(machine)

    def crash(self, member: int, *, power: bool) -> None:
        machine = self._find_machine(member)
        if machine is not None and machine.waiting is not None:
            self.trace.add(member, "crash", "without data")
            machine.waiting.loop.kill()
            machine.waiting = None
        super().crash(member, power=power)

    def wipe(self, machine: Machine) -> None:
        self.crash(machine.address, power=True)
        self.trace.add(machine.address, "wipe")
        self.disks.pop(machine.address, None)
        self._wiped.add(machine.address)
        self.removed.discard(machine.address)
        machine.tickets = Tickets()
        if not self.disks:
            self._owners.clear()

    def detach(self, machine: Machine) -> None:
        """Crash a machine, and take its volume away until `attach`. Meanwhile it has an empty disk."""
        self.trace.add(machine.address, "detach")
        machine.absent = AbsentVolume(
            member_id=machine.address, disk=self.disks[machine.address], tickets=machine.tickets
        )
        self.wipe(machine)

    def attach(self, machine: Machine) -> None:
        """Crash a machine, and mount its volume again. That hides what it has written without it."""
        volume, machine.absent = machine.absent, None
        assert volume is not None
        self.wipe(machine)
        self.trace.add(volume.member_id, "attach")
        machine.address, machine.tickets = volume.member_id, volume.tickets
        self._owners[volume.member_id], self.disks[volume.member_id] = machine.number, volume.disk
        if not volume.is_given_up:
            self._wiped.discard(volume.member_id)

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
            if machine.waiting is not None:
                machine.waiting.loop.kill()

    def _create_files(self, machine: Machine, identity: Identity) -> None:
        """Do what server.bootstrap.recover does with an empty directory, and start the member a moment later."""
        assert machine.waiting is not None
        machine.waiting.loop.kill()
        machine.waiting = None
        if identity.existing_cluster is None:
            new = identity.new_cluster()
            member_id, disk = new.member_id, fresh_disk(new.entries(), new.hard_state())
            disk.cluster_id = new.cluster_id
            if not self._allows_second_cluster and any(
                each.cluster_id != new.cluster_id for each in self.disks.values()
            ):
                raise InvariantError(f"machine {machine.number} founds a second cluster")
        else:
            member_id, disk = identity.existing_cluster.member_id, fresh_disk([], HardState())
            disk.remotes, disk.cluster_id = identity.existing_cluster.remotes, identity.existing_cluster.cluster_id
            self.trace.names[member_id] = 100 * (self.trace.counts["files"] + 1) + machine.number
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
        self.trace.add(member_id, "files", "of a founder" if identity.existing_cluster is None else "of a learner")
        self.schedule.call_later(0.02, self.start, member_id)

    def _make_process(self, member: int, disk: Disk, rng: random.Random) -> SimulatedProcess:
        machine = self._find_machine(member)
        assert machine is not None
        context = replace(self._context, history=self._histories[disk.cluster_id])
        return JoinedProcess(context, machine, self._incarnations, disk, rng, self._on_exit, self._check_removal)

    def _check_removal(self, number: int, member_id: int) -> None:
        if member_id in self.disks or self._owners.get(member_id, number) != number:
            self.schedule.fail(InvariantError(f"machine {number} removes a member that has data, or is another's"))

    def _start_added(self) -> None:
        """No operator adds them: they add themselves."""

    # -- the network

    def addresses(self) -> list[int]:
        return sorted([*self.processes, *(each.address for each in self.machines.values() if each.waiting)])

    def cluster_of(self, member: int) -> int:
        return self.disks[member].cluster_id if member in self.disks else 0

    def connect(self, watcher: WatchClient, rng: random.Random) -> SimulatedProcess | None:
        return None if self._allows_second_cluster else super().connect(watcher, rng)

    def choose_member(self, rng: random.Random) -> int:
        return rng.choice(sorted(self.processes) or [machine.address for machine in self.machines.values()])

    def _find_application(self, host: str) -> tuple[int, tuple[ProcessLoop, Application] | None]:
        machine = self.machines[int(host.removeprefix("member-"))]
        if machine.waiting is not None:
            return machine.address, (machine.waiting.loop, machine.waiting.application)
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
                if machine.waiting is not None:
                    machine.waiting.loop.enter(machine.waiting.newcomer.note_call)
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
