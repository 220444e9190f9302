"""Connects self-repair to a member's start and end. The feature gate SelfRepair turns all of it off.

A member keeps its ID only while it keeps its log, term and vote:

    store corrupt or missing    the same ID: rebuild it, or get a peer's snapshot (store_repair.py, rules.py)
    WAL corrupt                 set aside segments that are not needed; else a new ID, with --auto-join (log_repair.py)
    log entries lost            a new ID, with --auto-join; else wait for all voters (lost_log.py)

A running member only records what it has found (record.py), and exits. The next start acts, and then plans again.
The repairs are imported where they are used: a healthy start does not need them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

from etcdkit.base.invariant import EntriesLost, LogRefused, StorageError
from etcdkit.base.log import log_error, log_warn
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.settings.errors import AlreadyBootstrapped, StartError
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.datadir.decide import Action, Plan, decide
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.inspect import inspect
from etcdkit.server.datadir.refusal import Reason, StartRefusal
from etcdkit.server.server import Server
from etcdkit.server.upkeep.corruption_check import DataInconsistent
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.bolt.pages import BoltError

FindIdentity = Callable[[Plan], Awaitable[Identity]]
OpenServer = Callable[[Plan, Identity], Server]


class SelfRepair:
    def __init__(self, context: RepairContext) -> None:
        self._context = context
        self._record = context.record
        self._is_on = context.config.self_repair and not context.config.force_new_cluster
        self._known_identity: Identity | None = None
        self._has_waited = False
        self._has_repaired_store = False

    async def open(self, find_identity: FindIdentity, open_server: OpenServer) -> Server:
        """Return the member's server, after the repairs and waits that its files need."""
        data_dir = self._context.data_dir
        if self._is_on and self._record.load().is_replaced:
            from etcdkit.embed.self_repair.log_repair import move_replaced_member

            with data_dir.lock():
                move_replaced_member(self._context)
        while True:
            facts = inspect(data_dir)
            try:
                plan = decide(facts)
                if isinstance(plan, StartRefusal):
                    raise plan
                identity = self._known_identity or await self._find_identity(find_identity, plan)
                if self._is_on and (await self._repair_suspect(plan) or await self._guard_id(facts, identity)):
                    continue
                server = open_server(plan, identity)
                self._on_opened(server, plan)
                return server
            except AlreadyBootstrapped as error:
                self._record_lost(error.member_id, index=1)
                raise StartError(f"{error}. {self._context.advise_replacement(error.member_id)}") from None
            except (StartRefusal, StoreDamaged, BoltError) as error:
                if not (self._is_on and await self._repair(facts, error)):
                    raise

    async def _find_identity(self, find_identity: FindIdentity, plan: Plan) -> Identity:
        config = self._context.config
        if not self._is_on or config.has_wal or config.auto_join or config.initial_cluster_state != "existing":
            return await find_identity(plan)
        from etcdkit.embed.self_repair.log_repair import answering_peers

        async with answering_peers(self._context, None):
            return await find_identity(plan)

    async def _repair(self, facts: Facts, error: StorageError) -> bool:
        from etcdkit.embed.self_repair.log_repair import drop_unneeded_segments

        if not isinstance(error, StartRefusal):  # the attempt to open may have changed files
            return await self._repair_store(inspect(facts.data_dir), str(error), may_wait=True)
        if error.reason in (Reason.STORE_CORRUPT, Reason.STORE_MISSING):
            return await self._repair_store(facts, str(error), may_wait=True)
        if error.reason == Reason.LOG_CORRUPT:
            return drop_unneeded_segments(self._context, facts, str(error)) or await self._replace(facts, str(error))
        return False

    async def _repair_store(self, facts: Facts, cause: str, *, may_wait: bool) -> bool:
        from etcdkit.embed.self_repair.store_repair import repair_store

        if self._has_repaired_store:  # the new one is refused, too
            return False
        self._has_repaired_store = await repair_store(self._context, facts, cause, may_wait=may_wait)
        return self._has_repaired_store

    async def _repair_suspect(self, plan: Plan) -> bool:
        """The checks of a start may miss what the last run has found.

        But that may have been a false alarm on all members, so without a donor those checks decide.
        """
        facts = plan.facts
        if not self._record.load().differs:
            cause = "the last run found corruption"
            return self._context.is_store_suspect() and await self._repair_store(facts, cause, may_wait=False)
        if plan.action != Action.OPEN or self._record.accept_mark.exists():
            return False
        cause = "the repaired store differs from that of a peer"
        if not await self._repair_store(facts, cause, may_wait=True):
            raise DataInconsistent(f"{cause}. {self._context.advise_replacement(facts.log.member_id)}")
        return True

    async def _replace(self, facts: Facts, cause: str) -> bool:
        from etcdkit.embed.self_repair.log_repair import take_new_id

        self._known_identity = await take_new_id(self._context, facts, cause)
        return self._known_identity is not None

    async def _guard_id(self, facts: Facts, identity: Identity) -> bool:
        """If the member has lost entries, replace it or wait, and return True."""
        has_log, joined = facts.log.is_intact, identity.existing_cluster
        if self._has_waited or (self._context.config.auto_join and not has_log):
            return False
        if joined and any(member.id == joined.member_id and member.client_urls for member in joined.remotes):
            self._record.save(self._record.load().with_loss(member_id=joined.member_id, index=1))
        record = self._record.load()
        if not record.lost_id:
            return False
        from etcdkit.embed.self_repair.log_repair import wait_for_voters
        from etcdkit.embed.self_repair.place import place_of_empty, read_place

        place = read_place(facts.log) if has_log else place_of_empty(identity)
        if not record.is_log_short(member_id=place.member_id, last_index=place.last_index):
            return False
        # If members are restored one by one, the old leader calls them. A new ID would undo their restore.
        if facts.log.is_just_restored or not await self._replace(facts, "this member has lost log entries"):
            await wait_for_voters(self._context, place)
            self._has_waited = True
            # Asking again would be slow: members that have waited together do not answer each other now.
            self._known_identity = identity if joined else None
        return True

    # -- with a server

    def _on_opened(self, server: Server, plan: Plan) -> None:
        def note_end(_: object) -> None:
            if isinstance(error := server.fatal.result(), EntriesLost):
                self._record_lost(server.member_id, index=error.index)

        server.fatal.add_done_callback(note_end)
        with suppress(StorageError):  # at worst, the next start waits again
            record = self._record.load()
            server.metrics.self_repairs_total = record.repairs_total
            server.metrics.self_repair_last_seconds = record.repair_times[-1] if record.repair_times else 0
            is_new_store = plan.action != Action.OPEN or self._context.config.force_new_cluster
            if is_new_store or self._record.accept_mark.exists():
                record = replace(record, differs=False)
            if is_new_store and record.is_unchecked and plan.source is not plan.facts.received:
                record = replace(record, origin_id=server.member_id)
            server.metrics.is_unconfirmed_copy = record.is_unconfirmed_copy(server.member_id)
            self._record.save(replace(record, lost_id=0, is_replaced=False))

    def on_serving(self, server: Server) -> None:
        if self._is_on and self._record.load().is_unchecked:
            from etcdkit.embed.self_repair.confirm import Confirmation

            server.tasks.start(Confirmation(server, self._context).run())

    def on_closed(self, server: Server) -> None:
        error = server.fatal.result() if server.fatal.done() else None
        if self._is_on and isinstance(error, StoreDamaged | DataInconsistent):
            log_warn(self._context.log, "self-repair: start this member again, and it tries to repair its store")
            with suppress(StorageError, OSError):  # the next start verifies the store anyway
                self._record.update(
                    corrupt_mtime_ns=self._context.data_dir.db.stat().st_mtime_ns,
                    applied_index=server.backend.committed_index,
                    differs=isinstance(error, DataInconsistent),
                )

    def explain(self, error: EntriesLost, member_id: int) -> LogRefused:
        """Return the error as a fault of the files, with advice; it is not a bug."""
        return LogRefused(f"{error} {self._context.advise_replacement(member_id)}")

    def _record_lost(self, member_id: int, *, index: int) -> None:
        try:
            if self._is_on:
                self._record.save(self._record.load().with_loss(member_id=member_id, index=index))
        except StorageError as error:
            log_error(self._context.log, "cannot record the loss of log entries; replace this member", error=str(error))
