"""What a start needs from its machine: disk, network, time and randomness. real_host.py and the simulator provide it.

Pauses and timeouts use the clock of the running event loop.
"""

import logging
import random
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from etcdkit.base.invariant import StorageError
from etcdkit.embed.auto_join.steps import ClusterClient
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.facts import StartFacts
from etcdkit.embed.start.force_refusal import ForceRefusalStore
from etcdkit.embed.start.states import Notice
from etcdkit.embed.start.tickets import TicketStore
from etcdkit.embed.start.waiter import Waiter
from etcdkit.server.bootstrap.former_members import FormerMembers
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.restore_record import RestoreRecord
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.record import RepairRecord
from etcdkit.server.datadir.repairs import Repair
from etcdkit.transport.http1.message import HttpAnswer


@dataclass(frozen=True, slots=True, kw_only=True)
class Repaired:
    has_changed_files: bool  # otherwise the facts have the peers' answers now
    identity: Identity | None = None  # that the cluster has given to this member in place of its old one


class RecordStore(Protocol):
    """The record of self-repair. Raises StorageError."""

    def load(self) -> RepairRecord: ...

    def save(self, record: RepairRecord, /) -> None: ...


class RestoredFiles(Protocol):
    """The functions of `bootstrap.restore_rewrite` and `bootstrap.former_members`. All raise StorageError."""

    def plan_replacement(
        self, facts: Facts, planned: NewCluster, record: RestoreRecord | None = None, /
    ) -> NewCluster: ...

    async def rewrite(self, facts: Facts, new_cluster: NewCluster, record: RestoreRecord | None, /) -> None: ...

    def save_record(self, facts: Facts, record: RestoreRecord, /) -> None: ...

    def load_former_members(self, facts: Facts, /) -> FormerMembers: ...

    def save_former_members(self, facts: Facts, former: FormerMembers, /) -> None: ...


class StartHost[OpenedT](Protocol):
    config: Config
    log: logging.Logger
    rng: random.Random
    waiter: Waiter
    tickets: TicketStore
    record: RecordStore
    force_refusal: ForceRefusalStore

    @property
    def restored(self) -> RestoredFiles: ...

    def wall_ns(self) -> int: ...

    async def ask(self, url: str, *, timeout_seconds: float | None, dial_seconds: float | None = None) -> HttpAnswer:
        """Send a GET request to a peer. Raise OSError."""

    def answering(
        self, describe: Callable[[], Notice], on_raft_call: Callable[[], None] | None = None
    ) -> AbstractAsyncContextManager[None]:
        """Serve the peer ports with `build_waiting_app` during the block."""

    def make_client(self) -> ClusterClient:
        """Return the client with which --auto-join changes the members."""

    def inspect(self, damage: StorageError | None = None) -> StartFacts:
        """Upgrade the directory, and return its facts. `damage` is the corruption that `open` has found."""

    def has_log(self) -> bool:
        """Look again: a volume may be mounted while the member waits."""

    def drop_tickets(self) -> None: ...

    def set_member_aside(self) -> Path:
        """Move away the log, the store and the snapshots, and return where to."""

    async def repair(self, facts: Facts, repair: Repair) -> Repaired:
        """Carry out one step of a self-repair."""

    def open(self, plan: Plan, identity: Identity) -> OpenedT:
        """Open or create the member's files. Raise StorageError, or BoltError."""
