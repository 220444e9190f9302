"""A simulated host, on which the shipped driver of the start runs (embed.start.driver) until it opens the files.

The choice, the requests to the peers, their rules and the waiting application are the shipped code. So are the requests
and the decisions of a repair; only the donor's snapshot does not cross the network. The process may die after each
write to its volume.
"""

import asyncio
import logging
import random
from collections.abc import Callable, Iterable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, Final, cast

from etcdkit.base.ids import compute_cluster_id
from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.embed.auto_join.steps import ClusterClient
from etcdkit.embed.self_repair.donor import export_state
from etcdkit.embed.self_repair.download import Download
from etcdkit.embed.self_repair.receiver import Inbox
from etcdkit.embed.self_repair.rules import Unusable
from etcdkit.embed.self_repair.start import SelfRepair
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.driver import drive_start
from etcdkit.embed.start.facts import StartFacts, apply_flags, read_listed
from etcdkit.embed.start.force_refusal import FILE_NAME, ForceRefusalStore
from etcdkit.embed.start.host import RecordStore, Repaired, RestoredFiles
from etcdkit.embed.start.states import Notice, PeerState
from etcdkit.embed.start.tickets import Tickets, TicketStore
from etcdkit.embed.start.waiter import Waiter
from etcdkit.embed.start.waiting_app import build_waiting_app
from etcdkit.pb.raft_values import HardState, Message
from etcdkit.server.bootstrap.former_members import FormerMembers
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.restore_record import RestoreRecord
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.peers import PeerFacts
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.repairs import Repair, RepairStep
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.transport.http1.fetch import BODY_BYTES_MAX, HttpAnswer
from sim.world.backend import Database, Tables
from sim.world.backend_jobs import VirtualExport
from sim.world.clock import ProcessKilled, ProcessLoop, as_any
from sim.world.cluster_client import VirtualClusterClient
from sim.world.context import Context
from sim.world.disk import fresh_disk
from sim.world.http import Application
from sim.world.process import SimulatedProcess
from sim.world.self_repair import check_fits, install_snapshot
from sim.world.volume import DATA_DIR, Volume

# Of a request that has no timeout of its own.
ASK_SECONDS_MAX: Final = 60.0
# About the time for a copy of the database.
REWRITE_SECONDS: Final = (0.01, 0.3, 4.0)
TRANSFER_SECONDS_MAX: Final = 2.0


def peer_url(number: int) -> str:
    """An address, because the start would resolve a name."""
    return f"http://192.0.2.{number}:2380"


def number_of(host: str) -> int:
    """Return the number in the host of a peer URL, or of a client URL."""
    return int(host.removeprefix("192.0.2.").removeprefix("member-"))


def list_members(numbers: Iterable[int]) -> str:
    """Return the value of --initial-cluster."""
    return ",".join(f"m{number}={peer_url(number)}" for number in numbers)


def plan_restored(planned: NewCluster, revision: int) -> NewCluster:
    """Return the cluster with the ID of a restore. There is one backup, so only the bump can differ."""
    cluster_id = compute_cluster_id([planned.cluster_id, revision])
    return NewCluster(member_id=planned.member_id, cluster_id=cluster_id, members=planned.members)


class StepHandler(logging.Handler):
    """Passes on the log lines of a start: each one is a step."""

    def __init__(self, on_step: Callable[[str], None]) -> None:
        super().__init__()
        self._on_step = on_step

    def emit(self, record: logging.LogRecord) -> None:
        reason = getattr(record, "fields", {}).get("reason", "")
        self._on_step(f"{record.msg.removeprefix('auto-join: ')} {reason}".rstrip())


class _SmallFile:
    """Implements `TicketStore` with a field of the volume."""

    def __init__(self, volume: Volume, name: str, after_write: Callable[[], None]) -> None:
        self._volume, self._name, self._after_write = volume, name, after_write

    def load(self) -> Any:
        return getattr(self._volume, self._name)

    def save(self, content: object) -> None:
        setattr(self._volume, self._name, content)
        self._after_write()


class _RecordFile(_SmallFile):
    """Implements `RecordStore`, and the changes of `RecordFile`. There is no daily limit."""

    def update(self, **changes: Any) -> None:
        self.save(replace(self.load(), **changes))

    def count_repair(self, now: float, **changes: Any) -> None:
        self.update(**changes)


class ForceRefusal:
    """Implements `ForceRefusalStore`."""

    def __init__(self, volume: Volume) -> None:
        self._volume = volume
        self.path = DATA_DIR.member / FILE_NAME

    def save(self, cause: str) -> None:
        self._volume.is_force_refused = True

    def drop(self) -> None:
        self._volume.is_force_refused = False


class SimulatedHost:
    """Implements `StartHost` and `RestoredFiles` for one process.

    `find_process` returns a running member by its ID. `on_step` gets each line of the log.
    """

    def __init__(
        self,
        context: Context,
        *,
        number: int,
        address: int,
        config: Config,
        volume: Volume,
        wall_ns: Callable[[], int],
        rng: random.Random,
        find_process: Callable[[int], SimulatedProcess | None],
        on_step: Callable[[str], None],
        crash_share: float = 0.0,
        clock_rate: float = 1.0,
    ) -> None:
        self._context, self._number, self._address, self._volume = context, number, address, volume
        self._crash_share, self._find_process = crash_share, find_process
        self.config, self.rng, self.wall_ns = config, rng, wall_ns
        self.log = logging.Logger("start")
        self.log.addHandler(StepHandler(on_step))
        self.waiter = Waiter(self.log)
        self.tickets: TicketStore = _SmallFile(volume, "tickets", self._maybe_die)
        self.record: RecordStore = _RecordFile(volume, "repair_record", self._maybe_die)
        self.force_refusal: ForceRefusalStore = ForceRefusal(volume)
        self.loop = ProcessLoop(context.schedule, rate=clock_rate, on_killed=lambda: None)
        self.application: Application | None = None  # on the peer port
        self.on_raft_call: Callable[[], None] | None = None  # of that application
        self.on_created: Callable[[], None] = lambda: None  # `open` has written a first log
        listed_urls = [url for name, urls in read_listed(config).items() if name != config.name for url in urls]
        # Stands for the `RepairContext`.
        self.repairs = SimpleNamespace(
            host=self,
            config=config,
            log=self.log,
            record=self.record,
            listed_urls=listed_urls,
            tls=SimpleNamespace(fetch=self.ask),
            progress=SimpleNamespace(),
        )
        self.self_repair = SelfRepair(as_any(self.repairs))

    def start(self, on_end: Callable[[asyncio.Task[Plan]], None]) -> None:
        """Run the driver. The process of this host ends with it, and the member runs as another one."""

        def end(task: asyncio.Task[Plan]) -> None:
            self.loop.kill()
            self.calm_down()
            on_end(task)

        self.loop.enter(lambda: self.loop.create_task(drive_start(self)).add_done_callback(end))

    def _maybe_die(self) -> None:
        if self.rng.random() < self._crash_share:
            raise ProcessKilled

    def calm_down(self) -> None:
        self._crash_share = 0.0

    # -- the network

    async def ask(self, url: str, *, timeout_seconds: float | None, **options: Any) -> HttpAnswer:
        options = {"body_bytes_max": BODY_BYTES_MAX, "timeout_seconds": timeout_seconds or ASK_SECONDS_MAX, **options}
        return await self._context.http.fetch(self._address, self.loop, url, **options)

    def answering(
        self, describe: Callable[[], Notice], on_raft_call: Callable[[], None] | None = None
    ) -> AbstractAsyncContextManager[None]:
        """No async generator: Python may close that before the task of a dead process, which then fails to end."""
        self.application, self.on_raft_call = build_waiting_app(describe, on_raft_call), on_raft_call
        stack = AsyncExitStack()
        stack.callback(setattr, self, "application", self._hang)
        return cast(AbstractAsyncContextManager[None], stack)

    async def _hang(self, scope: Any, receive: Any, send: Any) -> None:
        """The port stays open, so a peer can tell this host from one that is off."""
        await self.loop.create_future()

    def make_client(self) -> ClusterClient:
        return VirtualClusterClient(self.ask, self._number)

    # -- the files

    def inspect(self, damage: StorageError | None = None) -> StartFacts:
        facts = self._volume.inspect()
        apply_flags(facts, self.config)
        return facts

    def has_log(self) -> bool:
        return self._volume.disk is not None

    def drop_tickets(self) -> None:
        self.tickets.save(Tickets())

    def set_member_aside(self) -> Path:
        self._volume.disk, self._volume.cluster, self._volume.is_log_corrupt = None, None, False
        self._maybe_die()
        return DATA_DIR.member / "lost"

    def open(self, plan: Plan, identity: Identity) -> Plan:
        """Do what `bootstrap.recover` does with an empty directory."""
        volume, joined = self._volume, identity.existing_cluster
        self._maybe_die()
        if volume.disk is not None:
            return plan
        if joined is None:
            volume.cluster = identity.new_cluster()
            volume.disk = fresh_disk(volume.cluster.entries(), volume.cluster.hard_state())
        else:
            volume.cluster = NewCluster(
                member_id=joined.member_id, cluster_id=joined.cluster_id, members=joined.members
            )
            volume.disk = fresh_disk([], HardState())
            volume.disk.remotes = joined.remotes
        volume.disk.cluster_id = volume.cluster.cluster_id
        self._context.trace.add(self._address, "files", f"of cluster {volume.disk.cluster_id:x}")
        self.on_created()
        return plan

    # -- a restore

    @property
    def restored(self) -> RestoredFiles:
        return self

    def plan_replacement(self, facts: Facts, planned: NewCluster, record: RestoreRecord | None = None) -> NewCluster:
        return plan_restored(planned, record.revision if record else facts.database.revision)

    async def rewrite(self, facts: Facts, new_cluster: NewCluster, record: RestoreRecord | None) -> None:
        await asyncio.sleep(self.rng.random() * self.rng.choice(REWRITE_SECONDS))
        revision = record.outcome.revision if record and record.outcome else facts.database.revision
        self._volume.write_restore(new_cluster, revision)
        self._maybe_die()

    def save_record(self, facts: Facts, record: RestoreRecord) -> None:
        self._maybe_die()
        self._volume.restore_record = record
        self._maybe_die()

    def load_former_members(self, facts: Facts) -> FormerMembers:
        return self._volume.former_members

    def save_former_members(self, facts: Facts, former: FormerMembers) -> None:
        self._volume.former_members = former

    # -- a repair

    async def repair(self, facts: Facts, repair: Repair) -> Repaired:
        volume, disk = self._volume, self._volume.disk
        if repair.step in (RepairStep.WAIT_FOR_VOTERS, RepairStep.REPLACE, RepairStep.MOVE_ASIDE):
            repaired = await self.self_repair.carry_out(facts, repair)
            self._context.trace.add(self._address, "repair", repair.step)
            return repaired
        if repair.step == RepairStep.DROP_SEGMENTS or disk is None or not volume.is_corrupt:
            raise InvariantError(f"no fault of this run needs the repair '{repair.step}': {repair.cause}")
        if repair.step == RepairStep.REBUILD:
            disk.database = Database()
        else:
            download = _Download(self, facts, volume, self._find_process)
            async with self.answering(lambda: Notice(PeerState.STARTING)):
                fetched = await self.waiter.repeat(download.attempt, "self-repair: waiting for a donor")
            if fetched is None:
                return Repaired(has_changed_files=False)
            tear = self.rng.randrange(5) if self.rng.random() < self._crash_share else None
            install_snapshot(disk, fetched[1], download.tables, self._context.faults, tear=tear)
        volume.is_corrupt = False
        self._context.trace.add(self._address, "repair", repair.step)
        return Repaired(has_changed_files=True)


class _Download(Download):
    """Takes the snapshot straight from the donor's process."""

    def __init__(
        self,
        host: SimulatedHost,
        facts: Facts,
        volume: Volume,
        find_process: Callable[[int], SimulatedProcess | None],
    ) -> None:
        super().__init__(as_any(host.repairs), facts, as_any(None), Inbox())
        assert volume.disk is not None
        self._check_fits = partial(check_fits, volume.disk)
        self._loop, self._find_process = host.loop, find_process
        self.tables: Tables = []

    async def _receive(self, donor: PeerFacts) -> Message:
        process = self._find_process(donor.member.id)
        sent: asyncio.Future[tuple[Message, Any]] = self._loop.create_future()

        async def donate(source: SimulatedProcess) -> None:
            try:
                message, export = await export_state(source.server, self._local.member_id, is_native=True)
            except JobError:
                return
            with closing(export):
                assert isinstance(export.job, VirtualExport)
                source.server.snapshots.note_donated(message, export.size)
                self._loop.enter(lambda: None if sent.done() else sent.set_result((message, as_any(export.job).tables)))

        if process is not None and process.server.cluster_id == self._local.cluster_id and not process.is_stopping:
            process.loop.enter(lambda: process.server.tasks.start(donate(process)))
        try:
            async with asyncio.timeout(TRANSFER_SECONDS_MAX):
                message, self.tables = await sent
        except TimeoutError:
            raise Unusable("its snapshot did not arrive") from None
        assert message.snapshot is not None
        self._check_fits(index=message.snapshot.index, term=message.snapshot.term)
        return message
