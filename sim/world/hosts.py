"""A simulated cluster in which every process begins with the shipped start (host.py). Each run decides on the volumes.

A service manager starts a refused member again. Each member that serves writes a key from time to time.

Checks, in addition to those of Raft, which hold for each cluster ID by itself
  * A member ID serves in one cluster with only one volume. Otherwise two histories mix.
"""

import asyncio
import random
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.embed.peer_api import build_peer_api
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.start.facts import read_listed
from etcdkit.embed.start.restore_notice import tell_outcome
from etcdkit.pb import rpc_pb2
from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_new_cluster
from etcdkit.server.bootstrap.revision_bump import CLOCK_START_SECONDS
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.requests.listener import ApiListener
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from sim.checks.agreement import SharedHistory
from sim.faults.nemesis import Nemesis
from sim.settings import CRASH, PARTITION, PAUSE, STALLED_LINK, TORN_WRITE, Settings
from sim.world.clock import ProcessKilled, ProcessLoop
from sim.world.cluster import SimulatedCluster
from sim.world.disk import Disk
from sim.world.host import SimulatedHost, list_members, number_of, peer_url
from sim.world.http import Application
from sim.world.process import SimulatedProcess
from sim.world.volume import Volume

# The time of day at the start of a run: a year after the revisions' clock has begun.
WALL_SECONDS: Final = CLOCK_START_SECONDS + 365 * 86_400
# The mean delays of a start; one of them is drawn.
START_SECONDS: Final = (0.05, 0.05, 1.5)
# The share of its writes after which a starting process dies, during the faults.
CRASH_SHARE: Final = 0.08
WRITE_SECONDS: Final = 0.7
HEALING_SECONDS: Final = 120.0
TROUBLES: Final = (CRASH, CRASH, TORN_WRITE, PAUSE, STALLED_LINK, PARTITION)


@dataclass(kw_only=True, eq=False)
class Site:
    """A host with its flags, and what outlasts its processes."""

    number: int
    config: Config
    planned: NewCluster  # by the flags with which all hosts list each other
    volume: Volume = field(default_factory=Volume)
    clock_seconds: float = 0.0  # ahead of the true time
    is_off: bool = True
    starting: SimulatedHost | None = None
    refusal: str = ""  # of its last start

    @property
    def address(self) -> int:
        """On the virtual network. A restore without --initial-cluster gives every host the same member ID."""
        cluster = self.volume.cluster
        return cluster.member_id if cluster and not self.starting else self.planned.member_id


class HostedProcess(SimulatedProcess):
    """`attach` must be called before `start`."""

    def attach(self, site: Site, on_written: Callable[[HostedProcess, int], None]) -> None:
        self.site, self.volume, self._on_written = site, site.volume, on_written
        self.has_written = False

    async def _run(self, listener: ApiListener) -> None:
        await super()._run(listener)
        self.server.tasks.start(self._write())

    async def _write(self) -> None:
        while True:
            try:
                answer = await self.server.service.call(kinds.PUT, rpc_pb2.PutRequest(key=b"token"), None)
            except EtcdError:
                pass
            else:
                assert isinstance(answer, Answer)
                self.has_written = True
                self._on_written(self, answer.revision)
            await asyncio.sleep(WRITE_SECONDS)

    def _build_application(self) -> Application:
        return build_peer_api(self.server, told=tell_outcome(self.volume.restore_record, self.server.cluster_id))


class HostCluster(SimulatedCluster):
    """See the top of the file. All hosts begin switched off, and empty."""

    def _found(self) -> None:
        numbers = range(1, self.settings.members + 1)
        self.sites = [_make_site(number, numbers) for number in numbers]
        self.trace.names.update({site.address: site.number for site in self.sites})
        self.crash_share = 0.0
        self.on_opened: Callable[[Site], None] = lambda site: None
        self.on_refused: Callable[[Site], None] = lambda site: None
        self.on_written: Callable[[Site, int], None] = lambda site, revision: None
        self._histories: dict[int, SharedHistory] = {}  # by cluster ID
        self._served: dict[tuple[int, int], Volume] = {}  # by cluster ID and member ID
        self._opened: dict[int, Site] = {}  # by the member ID of their last process

    def wall_ns(self, site: Site) -> int:
        return WALL_SECONDS * 10**9 + int((self.schedule.now + site.clock_seconds) * 10**9)

    # -- the operator

    def switch_on(self, sites: Iterable[Site]) -> None:
        for site in sites:
            site.is_off = False
            self._boot_later(site)

    def switch_off(self, sites: Iterable[Site]) -> None:
        """Cut their power."""
        for site in sites:
            site.is_off, site.refusal = True, ""
            if site.starting:
                self._end_start(site)
            elif process := self.find_process(site):
                self.crash(process.member_id, power=True)

    def mount(self, site: Site, volume: Volume) -> Volume:
        """Give another volume to a host that is off. Return the one that it had."""
        assert site.is_off
        self.disks.pop(site.address, None)
        former, site.volume = site.volume, volume
        return former

    def lose_entries(self, site: Site, volume: Volume) -> None:
        """Give an empty volume, or an old copy of its own, to a host that is off, and that will keep its member ID."""
        assert site.volume.disk is not None
        cluster_id = site.volume.disk.cluster_id
        self.trace.add(site.address, "wipe" if volume.disk is None else "roll back")
        self._histories[cluster_id].forget_member(site.address)
        self._served.pop((cluster_id, site.address), None)
        self.mount(site, volume)
        if volume.disk is not None:
            volume.disk.is_rolled_back = True

    def break_store(self, site: Site) -> None:
        """Restart a host, which then finds its store corrupt."""
        self.switch_off([site])
        self.trace.add(site.address, "corrupt")
        site.volume.is_corrupt = True
        self.switch_on([site])

    def run_with_faults(self, seconds: float) -> None:
        with self.faults(CRASH_SHARE):
            self.schedule.run_until(self.schedule.now + seconds)

    @contextmanager
    def faults(self, crash_share: float) -> Iterator[None]:
        nemesis = Nemesis(self, random.Random(self.rng.random()))
        self.crash_share = crash_share
        nemesis.start()
        yield
        self.crash_share = 0.0
        for site in self.sites:
            if site.starting:
                site.starting.calm_down()
        nemesis.stop()

    def wait_until(self, is_done: Callable[[], bool], what: str) -> None:
        if not (is_done() or self.schedule.run_until(self.schedule.now + HEALING_SECONDS, is_done)):
            raise InvariantError(f"{what} within {HEALING_SECONDS:.0f} s of peace")

    def find_process(self, site: Site) -> HostedProcess | None:
        process = self.processes.get(site.address)
        return process if isinstance(process, HostedProcess) and process.site is site else None

    def does_serve(self, site: Site) -> bool:
        """Return whether its current process has had a write acknowledged."""
        process = self.find_process(site)
        return process is not None and process.has_written

    # -- processes

    def _boot_later(self, site: Site) -> None:
        self.schedule.call_later(self.rng.expovariate(1 / self.rng.choice(START_SECONDS)), self._boot, site)

    def start(self, member: int) -> None:
        self._boot(self._opened[member])

    def _boot(self, site: Site) -> None:
        if site.is_off or site.starting or self.find_process(site):
            return
        host = site.starting = SimulatedHost(
            self._context,
            number=site.number,
            address=site.planned.member_id,
            config=site.config,
            volume=site.volume,
            wall_ns=partial(self.wall_ns, site),
            rng=random.Random(self.rng.random()),
            crash_share=self.crash_share,
            find_process=self.find,
            on_step=partial(self.trace.add, site.planned.member_id, "step"),
        )
        host.start(partial(self._on_started, site, host))

    def _end_start(self, site: Site) -> None:
        assert site.starting is not None
        site.starting.loop.kill()
        site.starting = None

    def _on_started(self, site: Site, host: SimulatedHost, start: asyncio.Task[Plan]) -> None:
        site.starting = None
        match error := start.exception():
            case None:
                site.refusal = ""
                self._open(site)
                host.self_repair.on_opened(self.processes[site.address].server, start.result())
                return
            case ProcessKilled():
                self.trace.add(site.address, "crash", "during the start")
                if site.volume.disk:
                    site.volume.disk.lose_power(self.rng)
            case StartError():
                site.refusal = str(error)
                self.trace.add(site.address, "refuse", site.refusal[:80])
                self.on_refused(site)
            case _:
                raise error
        self.schedule.call_later(0.5, self._boot_later, site)

    def _open(self, site: Site) -> None:
        volume, member = site.volume, site.address
        assert volume.disk is not None
        self.on_opened(site)
        if self._served.get((volume.disk.cluster_id, member), volume) is not volume:
            raise InvariantError(f"host {site.number} has served in this cluster with another volume: histories mix")
        self.disks[member], self._opened[member] = volume.disk, site
        super().start(member)

    def _make_process(self, member: int, disk: Disk, rng: random.Random) -> SimulatedProcess:
        site = self._opened[member]
        if disk.cluster_id not in self._histories:
            self.history = self._histories[disk.cluster_id] = SharedHistory(lambda: self.schedule.now)
            if site.volume.cluster and disk.snapshots:
                self.history.note_restored(site.volume.cluster)
        context = replace(self._context, history=self._histories[disk.cluster_id])
        process = HostedProcess(context, member, self._incarnations, disk, rng, self._on_exit)
        process.attach(site, self._note_written)
        return process

    def _note_written(self, process: HostedProcess, revision: int) -> None:
        self._served[process.server.cluster_id, process.member_id] = process.volume
        self.on_written(process.site, revision)

    def end(self) -> None:
        super().end()
        for site in self.sites:
            if site.starting:
                self._end_start(site)

    def _start_added(self) -> None:
        """No member is added."""

    def send_visitors(self, member: int) -> None:
        """The members write by themselves."""

    # -- the network

    def addresses(self) -> list[int]:
        return sorted({*self.processes, *(site.address for site in self.sites if site.starting)})

    def cluster_of(self, member: int) -> int:
        return self.disks[member].cluster_id if member in self.disks else 0

    def _find_application(self, host: str) -> tuple[int, tuple[ProcessLoop, Application] | None]:
        site = self.sites[number_of(host) - 1]
        if site.starting and site.starting.application:
            return site.address, (site.starting.loop, site.starting.application)
        process = self.find_process(site)
        return site.address, (process.loop, process.application) if process else None


def _make_site(number: int, listed: Iterable[int]) -> Site:
    config = Config(
        name=f"m{number}",
        initial_advertise_peer_urls=(peer_url(number),),
        initial_cluster=list_members(listed),
    )
    planned = plan_new_cluster(read_listed(config), config.name, config.cluster_token)
    return Site(number=number, config=config, planned=planned)


def settings_for_hosts(usual: Settings, rng: random.Random) -> Settings:
    """Return the timing and the limits of `usual`, with the faults of these runs."""
    return replace(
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
        quota_records=0,
    )
