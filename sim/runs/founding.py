"""A cluster whose members start empty with --initial-cluster-state=new, and later start again without their volumes.

Each member without a disk runs the shipped wait of a founder. Beside the usual faults there are outages: all members
lose power, some lose their volumes, and all start in any order. The volumes return later. There are no clients, so
this short run follows the usual one of its seed.

A loss is chosen so that the remaining disks can reveal it (see `_can_be_noticed`). Any other loss looks like a first
start to every member. The run ends with such a loss: all members start without their volumes.

Checks, in addition to those of Raft
  * A member whose volume is missing never writes a founding log.
  * A member that has never had a disk is not refused.
  * After the faults, members without their volumes are refused, and do not wait for ever.
  * With all volumes back, all members serve.
  * The founders get one cluster ID, and a founding without the volumes gets another one.
"""

import asyncio
import logging
import random
from dataclasses import replace
from functools import partial
from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.embed.settings.errors import AlreadyBootstrapped
from etcdkit.embed.start.founders import Founder
from etcdkit.embed.start.tickets import draw_ticket
from etcdkit.embed.start.waiter import Waiter
from etcdkit.embed.start.waiting_app import build_waiting_app
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.state.members import Member
from etcdkit.storage.schema import buckets
from etcdkit.transport.http1.fetch import BODY_BYTES_MAX
from sim.faults.nemesis import Nemesis
from sim.faults.planted import NO_FAULTS
from sim.settings import CRASH, PARTITION, PAUSE, SLOW_APPLY, STALLED_LINK, TORN_WRITE, Settings
from sim.trace import Trace
from sim.world.auto_join import StepHandler
from sim.world.clock import ProcessLoop, Schedule
from sim.world.cluster import SimulatedCluster
from sim.world.disk import CLUSTER_ID, Disk, fresh_disk
from sim.world.http import Application

# The seeds that end in this digit have this run.
FOUNDING_DIGIT: Final = 2
OUTAGES: Final = 3
# About the time before an outage, and the time without the volumes after it.
PHASE_SECONDS: Final = 4.0
# The mean delays of a start; one of them is drawn.
START_SECONDS: Final = (0.05, 0.05, 1.5)
# This share of the founders dies just before it writes its log, and so starts late.
LATE_SHARE: Final = 0.3
HEALING_SECONDS: Final = 120.0
TROUBLES: Final = (CRASH, CRASH, TORN_WRITE, PAUSE, STALLED_LINK, SLOW_APPLY, PARTITION)


class FoundingCluster(SimulatedCluster):
    """See the top of the file."""

    def _found(self) -> None:
        numbers = range(1, self.settings.members + 1)
        self._members = tuple([Member(id=each, name=f"m{each}", peer_urls=(self._make_url(),)) for each in numbers])
        self._hosts.update(zip(self._hosts, numbers, strict=True))
        self._waiting: dict[int, tuple[ProcessLoop, Application]] = {}
        self._missing: dict[int, Disk] = {}
        self._refused: set[int] = set()
        self._are_all_missing = False
        self.has_founded_again = False
        self._start_all()

    def _start_all(self) -> None:
        for member in self._members:
            self._start_later(member.id)

    def _start_later(self, member: int) -> None:
        self.schedule.call_later(self.rng.expovariate(1 / self.rng.choice(START_SECONDS)), self.start, member)

    def start(self, member: int) -> None:
        if member in self.disks:
            super().start(member)
        elif member not in self._waiting:
            self._start_empty(member)

    def _start_empty(self, member: int) -> None:
        planned = NewCluster(member_id=member, cluster_id=CLUSTER_ID, members=self._members)
        loop, log = ProcessLoop(self.schedule, rate=1.0, on_killed=lambda: None), logging.Logger("founder")
        log.addHandler(StepHandler(partial(self.trace.add, member, "step")))
        ask = partial(self._context.http.fetch, member, loop, body_bytes_max=BODY_BYTES_MAX)
        founder = Founder(planned, draw_ticket(self.rng), has_log=lambda: False, ask=ask)
        self._waiting[member] = loop, build_waiting_app(founder.describe)
        end = partial(self._end_wait, planned)
        loop.enter(lambda: loop.create_task(founder.wait(Waiter(log))).add_done_callback(end))

    def _end_wait(self, planned: NewCluster, wait: asyncio.Task[int]) -> None:
        member = planned.member_id
        self._waiting.pop(member)[0].kill()
        try:
            cluster_id = wait.result()
        except AlreadyBootstrapped:
            if member not in self._missing:
                raise InvariantError(f"{member} is refused at its first start") from None
            self.trace.add(member, "refuse", "already bootstrapped")
            self._refused.add(member)
            self._start_later(member)
            return
        if self._are_all_missing:
            if any(disk.cluster_id == cluster_id for disk in self._missing.values()):
                raise InvariantError(f"{member} founds an empty cluster under the ID of the missing volumes")
            self.has_founded_again = True
            return
        if member in self._missing:
            raise InvariantError(f"{member} has lost its volume, and starts as a founder")
        if any(disk.cluster_id != cluster_id for disk in self.disks.values()):
            raise InvariantError(f"{member} founds a cluster with another ID than its peers")
        if self.rng.random() < LATE_SHARE:
            self.trace.add(member, "crash", "without data")
            self.schedule.call_later(self.rng.random() * PHASE_SECONDS, self.start, member)
            return
        self.trace.add(member, "files", "of a founder")
        self.disks[member] = fresh_disk(planned.entries(), planned.hard_state())
        self.disks[member].cluster_id = cluster_id
        self.schedule.call_later(0.02, self.start, member)

    def crash(self, member: int, *, power: bool) -> None:
        if member in self._waiting:
            self.trace.add(member, "crash", "without data")
            self._waiting.pop(member)[0].kill()
        super().crash(member, power=power)

    def end(self) -> None:
        super().end()
        for loop, _ in self._waiting.values():
            loop.kill()

    def addresses(self) -> list[int]:
        return sorted([*self.processes, *self._waiting])

    def _find_application(self, host: str) -> tuple[int, tuple[ProcessLoop, Application] | None]:
        member, found = super()._find_application(host)
        return member, self._waiting.get(member, found)

    def _start_added(self) -> None:
        """No member is added."""

    def send_visitors(self, member: int) -> None:
        """There are no clients."""

    # -- volumes

    def lose_volumes(self) -> None:
        """Cut the power of all members, and start them again, some without their volumes."""
        published = self.list_published()
        for member in self._members:
            self.crash(member.id, power=True)
        candidates = self.rng.sample(sorted(self.disks), len(self.disks))
        lost = candidates[: self.rng.choice((1, self.rng.randrange(1, len(self._members))))]
        while lost and not self._can_be_noticed(set(lost), published):
            lost.pop()
        for number in lost:
            self.trace.add(number, "detach")
            self._missing[number] = self.disks.pop(number)
        self._start_all()

    def lose_all_volumes(self) -> None:
        for member in self._members:
            self.crash(member.id, power=True)
            self.trace.add(member.id, "detach")
            self._missing[member.id] = self.disks.pop(member.id)
        self._are_all_missing = True
        self._start_all()

    def _can_be_noticed(self, lost: set[int], published: set[int]) -> bool:
        """The kept stores list them all as served. Or they list any, and a quorum's logs have the one that is lost."""
        known = {each for member, disk in self.disks.items() if member not in lost for each in _list_served(disk)}
        has_quorum = 2 * (len(self.disks) - 1) > len(self._members)
        return lost <= known or (len(lost) == 1 and bool(known) and lost <= published and has_quorum)

    def list_published(self) -> set[int]:
        """Return the members whose client URLs any process has applied."""
        lists = [process.server.membership.get_members() for process in self.processes.values()]
        return {member.id for each in lists for member in each if member.client_urls}

    def run_until_outage(self) -> None:
        """Half of the outages come just as the last founder has published itself, before a store has that."""
        schedule, count = self.schedule, len(self._members)
        is_aimed = self.rng.random() < 0.5 and len(self.disks) < count
        end = schedule.now + PHASE_SECONDS * (2 if is_aimed else 0.25 + self.rng.random())
        schedule.run_until(end, lambda: is_aimed and len(self.list_published()) == count)

    def return_volumes(self) -> None:
        for member, disk in sorted(self._missing.items()):
            self.crash(member, power=True)
            self.trace.add(member, "attach")
            self.disks[member] = disk
            self._start_later(member)
        self._missing.clear()
        self._refused.clear()

    def are_all_refused(self) -> bool:
        return self._refused == self._missing.keys()

    def do_all_serve(self) -> bool:
        running = list(self.running())
        lists = [process.server.membership.get_members() for process in running]
        return len(running) == len(self._members) and all(member.client_urls for each in lists for member in each)


def _list_served(disk: Disk) -> set[int]:
    members = map(Member.from_json, disk.database.tables[buckets.MEMBERS].values())
    return {member.id for member in members if member.client_urls}


def has_founding(seed: int) -> bool:
    return seed % 10 == FOUNDING_DIGIT


def run_founding(usual: Settings, rng: random.Random, schedule: Schedule, trace: Trace) -> None:
    """Run with the timing and the limits of `usual`. Raise the fault."""
    settings = replace(
        usual,
        members=max(3, usual.members),
        troubles=TROUBLES,
        trouble_seconds=rng.choice((1.0, 4.0)),
        ambushes=(),
        rare_troubles=(),
        flags=(),
        pre_vote=True,
        replay_seconds=0.0,
        auto_compaction_seconds=0.0,
    )
    cluster = FoundingCluster(settings, rng, schedule, trace, NO_FAULTS)
    try:
        nemesis = Nemesis(cluster, rng)
        nemesis.start()
        for _ in range(OUTAGES):
            cluster.return_volumes()
            cluster.run_until_outage()
            cluster.lose_volumes()
            schedule.run_until(schedule.now + PHASE_SECONDS)
        nemesis.stop()
        if not schedule.run_until(schedule.now + HEALING_SECONDS, cluster.are_all_refused):
            raise InvariantError(f"a member without its volume is not refused within {HEALING_SECONDS:.0f} s of peace")
        cluster.return_volumes()
        if not schedule.run_until(schedule.now + HEALING_SECONDS, cluster.do_all_serve):
            raise InvariantError(f"not all founders serve within {HEALING_SECONDS:.0f} s of peace")
        cluster.lose_all_volumes()
        if not schedule.run_until(schedule.now + HEALING_SECONDS, lambda: cluster.has_founded_again):
            raise InvariantError(f"the empty members found no cluster within {HEALING_SECONDS:.0f} s of peace")
    finally:
        cluster.end()
