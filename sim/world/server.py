"""The server of a simulated member: the shipped one, with its observer."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from itertools import groupby
from typing import Any, Final

from etcdkit.base.invariant import EntriesLost, MemberRemoved
from etcdkit.pb.raft_values import Entry
from etcdkit.raft.config import RaftConfig
from etcdkit.raft.storage import SpilledPiece
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.consensus.interfaces import EntryApplier
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.environment import Environment
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.server import Server
from etcdkit.server.settings import ServerSettings
from etcdkit.server.upkeep.compaction_policy import Compactor
from etcdkit.storage.backend.bucket_store import ServerBackend
from sim.checks.rules.member import ObservedMember
from sim.checks.rules.observer import MemberObserver
from sim.faults.cues import Rare
from sim.world.applier import ReportingApplier
from sim.world.clock import ProcessLoop, as_any
from sim.world.context import Context
from sim.world.disk import Disk
from sim.world.wal import DiskFailure

INVARIANT_TURNS: Final = 3
# Those of the store and the watches are checked less often.
STORE_INVARIANT_TURNS: Final = 30


class SlowSlices:
    """The event loop of a raft loop: slices of applying take time, so that requests and crashes come between them."""

    def __init__(self, loop: ProcessLoop, applier: ReportingApplier) -> None:
        self._applier = applier
        self.time, self.call_later = loop.time, loop.call_later

    def call_soon(self, callback: Callable[..., object], *args: Any) -> Any:
        return self.call_later(self._applier.slice_seconds, callback, *args)


class FailedMember(Exception):
    """A member stopped with an error that the nemesis has not caused, so it is a bug."""


class ObservedServer(Server):
    """Checks raft's invariants, and tells its observer what this member does."""

    def __init__(
        self,
        context: Context,
        environment: Environment,
        settings: ServerSettings,
        recovered: Recovered,
        backend: ServerBackend,
        compactor: Compactor | None,
        disk: Disk,
    ) -> None:
        self._context = context
        self._turns = 0
        context.history.check_start(recovered.member_id, recovered.hard_state.term)
        super().__init__(environment, settings, recovered, backend, compactor)
        self.raft_core = self.raft._raft
        if context.settings.checkpoint_seconds:  # no flag sets it
            self.state.lessor._checkpoint_interval_seconds = context.settings.checkpoint_seconds
        self.observed = ObservedMember(
            context=context,
            server=self,
            raft=self.raft_core,
            disk=disk,
            durable=as_any(recovered.wal).durable,
            clock_rate=as_any(environment.loop).rate,
        )
        as_any(backend).on_full = partial(self.observed.give, Rare.SNAPSHOT_WITHOUT_ROOM)
        self.observer = MemberObserver(self.observed)
        self.observer.on_start()

    async def start(self, listener: ApiListener) -> None:
        await super().start(listener)
        self.raft_loop._reads = self.observer.reads
        self.raft_loop.after_raft_turn = self._after_raft_turn

    def _build_raft_loop(self, loop: asyncio.AbstractEventLoop, applier: EntryApplier) -> RaftLoop:
        self.applier = ReportingApplier(applier, self._context.history, self.member_id, self.backend, self.state)
        return super()._build_raft_loop(as_any(SlowSlices(as_any(loop), self.applier)), self.applier)

    def _limit(self, config: RaftConfig) -> RaftConfig:
        """Make raft's limits so small that a short run reaches them."""
        settings = self._context.settings
        return replace(
            config,
            max_committed_size_per_ready=config.committed_size_max,
            max_size_per_message=settings.entries_per_message_bytes,
            max_inflight_messages=settings.inflight_messages,
            check_quorum=settings.check_quorum,
        )

    def after_turn(self, applied_index: int) -> bool:
        self.applier.end_turn()
        self.observer.look()  # first: the end of the turn may cut entries from the log
        wants_next = super().after_turn(applied_index)
        self._check_turn()
        return wants_next

    def _after_raft_turn(self) -> None:
        self.observer.look()
        self._check_turn()

    def _check_turn(self) -> None:
        self.observer.on_turn_end()
        self._context.history.access.look(self.member_id, self.auth, self.settings.behavior.name)
        # They read all progress and the log's tail. What breaks them stays broken for many turns.
        self._turns += 1
        if self._turns % INVARIANT_TURNS == 0:
            self.raft._node.check_invariants()
        if self._turns % STORE_INVARIANT_TURNS == 0:
            self.watches.check_invariants()
            self.store._keyspace.index.check_invariants()

    def _tick(self) -> None:
        with self.observer.timers.ticking():
            super()._tick()
        self.observer.on_tick()

    def _run_slow_tasks(self) -> None:
        super()._run_slow_tasks()
        self.observer.leases.check_deadlines()
        self.observer.waits.on_slow_tasks()
        self.observer.timeouts.check_waiting()
        if self._context.settings.spilled_after_entries:
            self._spill(self._context.settings.spilled_after_entries)

    def _spill(self, entries_max: int) -> None:
        """Replace applied entries by pieces, as `LogSpill` does after many megabytes. These need no files."""
        storage = self.raft._storage
        first, last = storage.spilled_index() + 1, self.raft.applied_index

        def read(piece: list[Entry]) -> list[Entry]:
            if self._context.is_chaos:  # the verdict reads them, too
                self.observed.give(Rare.SPILLED_ENTRIES)
            return [Entry(entry.term, entry.index, entry.type, entry.data) for entry in piece]

        if last - first >= entries_max:
            pieces = [list(piece) for _, piece in groupby(storage.entries(first, last + 1), lambda entry: entry.term)]
            storage.spill(
                [SpilledPiece(each[0].index, each[-1].index, each[0].term, partial(read, each)) for each in pieces]
            )

    def _on_restored(self) -> None:
        super()._on_restored()
        self._context.trace.add(self.member_id, "install", f"snapshot {self.state.applier.consistent_index}")
        self.observer.on_installed()

    def on_leader_change(self, leader_id: int, *, is_self: bool) -> None:
        with self.observer.leases.changing_leader(leader_id):
            super().on_leader_change(leader_id, is_self=is_self)
        self._context.trace.add(self.member_id, "leader", f"{leader_id} in term {self.raft.term}")

    def on_conf_change(self, entry: Entry) -> None:
        self.observer.before_change()
        super().on_conf_change(entry)
        self.observer.after_change(entry)
        state = self.raft.conf_state
        self._context.trace.add(self.member_id, "conf", f"{entry.index}: {state.voters} learn {state.learners}")

    def end(self, why: BaseException) -> None:
        if isinstance(why, MemberRemoved):
            self.observer.waits.check_removed()
        super().end(why)

    def on_failure(self, error: BaseException) -> None:
        super().on_failure(error)
        if isinstance(error, DiskFailure):
            self.observed.give(Rare.DISK_FAILURE)
            return
        if isinstance(error, EntriesLost) and self.observed.disk.is_rolled_back:
            return
        self._context.schedule.fail(FailedMember(f"member {self.member_id} failed: {type(error).__name__}: {error}"))
