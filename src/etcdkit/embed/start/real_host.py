"""Implements `host.StartHost` with the member's files, ports and certificates."""

import asyncio
import logging
import random
import time
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from pathlib import Path

from etcdkit.base.disk.files import sync_directory
from etcdkit.base.invariant import StorageError
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.embed.auto_join.steps import ClusterClient
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.open_server import open_server
from etcdkit.embed.sd_notify import notify_status
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.start import SelfRepair
from etcdkit.embed.settings.config import Config
from etcdkit.embed.start.facts import StartFacts, read_facts
from etcdkit.embed.start.force_refusal import ForceRefusalFile, ForceRefusalStore
from etcdkit.embed.start.host import RecordStore, Repaired, RestoredFiles
from etcdkit.embed.start.states import Notice
from etcdkit.embed.start.tickets import TicketFile, TicketStore
from etcdkit.embed.start.waiter import Waiter
from etcdkit.embed.tls import MemberTls
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.repairs import Repair
from etcdkit.server.server import Server
from etcdkit.server.upgrade.steps import upgrade
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.transport.http1.message import HttpAnswer


class RealHost:
    """What a usual start does not need is imported where it is used."""

    def __init__(
        self, config: Config, log: logging.Logger, tls: MemberTls, listeners: Listeners, progress: StartProgress
    ) -> None:
        self.config, self.log = config, log
        self._tls, self._listeners, self._progress = tls, listeners, progress
        self._data_dir = DataDir(config.data_path, config.wal_path)
        self.rng: random.Random = random.SystemRandom()
        self.waiter = Waiter(log, notify_status)
        self.tickets: TicketStore = TicketFile(config.member_path)
        self.force_refusal: ForceRefusalStore = ForceRefusalFile(config.member_path)
        self.record: RecordStore = self._data_dir.record
        self._repairs = RepairContext(self, tls, listeners, progress)
        self.self_repair = SelfRepair(self._repairs)

    @property
    def restored(self) -> RestoredFiles:
        from etcdkit.embed.start import restored_files

        return restored_files

    def wall_ns(self) -> int:
        return time.time_ns()

    async def ask(self, url: str, *, timeout_seconds: float | None, dial_seconds: float | None = None) -> HttpAnswer:
        return await self._tls.fetch(url, timeout_seconds=timeout_seconds, dial_seconds=dial_seconds)

    def answering(
        self, describe: Callable[[], Notice], on_raft_call: Callable[[], None] | None = None
    ) -> AbstractAsyncContextManager[None]:
        from etcdkit.embed.start.waiting_app import build_waiting_app

        return self._listeners.answering_peers(build_waiting_app(describe, on_raft_call), self._tls, self.waiter)

    def make_client(self) -> ClusterClient:
        from etcdkit.embed.auto_join.grpc_client import GrpcClusterClient

        return GrpcClusterClient(self.config, self._tls.client_settings, self.log)

    def inspect(self, damage: StorageError | None = None) -> StartFacts:
        if damage is None:
            try:
                upgrade(self._data_dir, self.log, self._progress)
            except StoreDamaged as error:
                damage = error
        facts = read_facts(self.config, self._progress, damage)
        facts.files.repair.is_store_new = self._repairs.store_repair is not None
        return facts

    def has_log(self) -> bool:
        return self.config.has_wal

    def drop_tickets(self) -> None:
        self._data_dir.tickets.unlink(missing_ok=True)
        sync_directory(self._data_dir.member)

    def set_member_aside(self) -> Path:
        from etcdkit.embed.self_repair.files import set_member_aside

        return set_member_aside(self._data_dir)

    async def repair(self, facts: Facts, repair: Repair) -> Repaired:
        return await self.self_repair.carry_out(facts, repair)

    def open(self, plan: Plan, identity: Identity) -> Server:
        loop = asyncio.get_running_loop()
        server = open_server(self.config, self.log, loop, plan, identity, self._tls, self._progress)
        self.self_repair.on_opened(server, plan)
        return server
