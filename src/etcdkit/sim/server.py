"""The server of a simulated member: the shipped one, observed after each turn."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from etcdkit.pb.raft_values import Entry
from etcdkit.raft.config import RaftConfig
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.consensus.interfaces import EntryApplier
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.environment import Environment
from etcdkit.server.server import Server
from etcdkit.server.settings import ServerSettings
from etcdkit.server.upkeep.compaction_policy import Compactor
from etcdkit.sim.applier import ReportingApplier, read_v2_tree
from etcdkit.sim.clock import ProcessLoop, as_any
from etcdkit.sim.context import Context
from etcdkit.storage.backend.bucket_store import ServerBackend


class SlowSlices:
    """The event loop of a raft loop: slices of applying take time, so that requests and crashes come between them."""

    def __init__(self, loop: ProcessLoop, applier: ReportingApplier) -> None:
        self._applier = applier
        self.time, self.call_later = loop.time, loop.call_later

    def call_soon(self, callback: Callable[..., object], *args: Any) -> Any:
        return self.call_later(self._applier.slice_seconds, callback, *args)


class FailedMember(Exception):
    """A member stopped with an error. The simulated disk and network never cause one, so it is a bug."""


class ObservedServer(Server):
    """Checks raft's invariants, and tells the shared history what this member does."""

    def __init__(
        self,
        context: Context,
        environment: Environment,
        settings: ServerSettings,
        recovered: Recovered,
        backend: ServerBackend,
        compactor: Compactor | None,
    ) -> None:
        self._context = context
        context.history.check_start(recovered.member_id, recovered.hard_state.term)
        super().__init__(environment, settings, recovered, backend, compactor)
        self.raft_core = self.raft._raft

    def _build_raft_loop(self, loop: asyncio.AbstractEventLoop, applier: EntryApplier) -> RaftLoop:
        self.applier = ReportingApplier(
            applier, self._context.history, self.member_id, self.backend, self.state.v2store
        )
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

    def after_turn(self, applied_index: int) -> None:
        self.applier.end_turn()
        history = self._context.history
        history.note_commits(self.raft_core)  # first: the end of the turn may cut these entries from the log
        super().after_turn(applied_index)
        self.raft._node.check_invariants()
        if self.raft.is_leader:
            history.note_leader(self.raft_core)

    def _on_restored(self) -> None:
        super()._on_restored()
        applier = self.state.applier
        self._context.trace.add(self.member_id, "install", f"snapshot {applier.consistent_index}")
        tree = read_v2_tree(self.state.v2store)
        self._context.history.check_installed(self.member_id, applier.consistent_index, applier.term, tree)

    def on_leader_change(self, leader_id: int, *, is_self: bool) -> None:
        super().on_leader_change(leader_id, is_self=is_self)
        self._context.trace.add(self.member_id, "leader", f"{leader_id} in term {self.raft.term}")

    def on_conf_change(self, entry: Entry) -> None:
        super().on_conf_change(entry)
        self._context.history.note_applied(self.member_id, entry, 0, None)
        state = self.raft.conf_state
        self._context.trace.add(self.member_id, "conf", f"{entry.index}: {state.voters} learn {state.learners}")

    def on_failure(self, error: BaseException) -> None:
        super().on_failure(error)
        self._context.schedule.fail(FailedMember(f"member {self.member_id} failed: {type(error).__name__}: {error}"))
