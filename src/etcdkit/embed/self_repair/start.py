"""Carries out the repairs that the decision table plans (server.datadir.repairs), and records what a run has found.

A running member only records, and exits. The next start acts. The steps are imported where they are used: a healthy
start does not need them.
"""

import asyncio
from contextlib import suppress
from typing import Any, Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import EntriesLost, StorageError
from etcdkit.base.log import log_warn
from etcdkit.embed.sd_notify import extend_start
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.losses import record_loss
from etcdkit.embed.start.host import Repaired
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.repairs import Repair, RepairStep, record_start
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.server import Server
from etcdkit.server.store_trust import StoreTrust
from etcdkit.server.upkeep.corruption_check import DataInconsistent
from etcdkit.storage.backend.damage import StoreDamaged

# Clients wait so long for the first comparison of an unconfirmed store. Raft does not wait.
FIRST_COMPARISON_SECONDS_MAX: Final = 5.0
# Or so many election timeouts, if that is more: a peer that hangs delays the comparison by one.
FIRST_COMPARISON_ELECTIONS: Final = 3


class SelfRepair:
    def __init__(self, context: RepairContext) -> None:
        self._context = context
        self._record = context.record
        self._is_rebuilding = False

    async def carry_out(self, facts: Facts, repair: Repair) -> Repaired:
        from etcdkit.embed.self_repair import log_repair, store_repair

        context = self._context
        context.progress.on_report = extend_start  # afterwards, the member verifies its store and replays its log
        match repair.step:
            case RepairStep.MOVE_ASIDE:
                with facts.data_dir.lock():
                    log_repair.move_replaced_member(context)
            case RepairStep.DROP_SEGMENTS:
                log_repair.drop_segments(context, facts, repair)
            case RepairStep.REPLACE:
                return Repaired(has_changed_files=True, identity=await log_repair.take_new_id(context, facts, repair))
            case RepairStep.WAIT_FOR_VOTERS:
                return Repaired(has_changed_files=await log_repair.wait_for_voters(context, facts, repair))
            case RepairStep.WAIT_FOR_DONOR | RepairStep.FETCH:
                return Repaired(has_changed_files=await store_repair.fetch_store(context, facts, repair))
            case RepairStep.REBUILD:
                store_repair.rebuild_store(context, facts, repair)
        return Repaired(has_changed_files=True)

    # -- with a server

    def on_opened(self, server: Server, plan: Plan) -> None:
        def note_end(_: object) -> None:
            if isinstance(error := server.fatal.result(), EntriesLost):
                record_loss(self._context.host, server.member_id, index=error.index)

        def forget_origin() -> None:
            """A leader's snapshot has replaced the store, so that leader alone must not confirm it."""
            if server.store_trust.is_unconfirmed:
                server.store_trust = StoreTrust.UNCONFIRMED_COPY
                self._context.origin_id = 0
                with suppress(StorageError):
                    self._record.update(origin_id=0)

        server.fatal.add_done_callback(note_end)
        server.state.applier.on_restored = forget_origin
        if plan.facts.repair.is_suspect and not plan.facts.repair.record.differs:
            log_warn(
                server.log, "self-repair: the last run found corruption, but this start did not; keeping the store"
            )
        record = record_start(plan, server.member_id, is_forced=self._context.config.force_new_cluster)
        with suppress(StorageError):  # at worst, the next start waits again
            self._record.save(record)
        self._context.origin_id = record.origin_id
        server.metrics.self_repairs_total = record.repairs_total
        server.metrics.self_repair_last_seconds = record.repair_times[-1] if record.repair_times else 0
        if record.is_unconfirmed_copy(server.member_id):
            server.store_trust = StoreTrust.UNCONFIRMED_COPY
        elif record.is_unchecked:
            server.store_trust = StoreTrust.UNCONFIRMED_OWN
        self._is_rebuilding = record.is_rebuilding
        if record.is_rebuilding:
            server.state.applier.rebuild_index = server.recovered.hard_state.commit

    async def before_serving(self, server: Server) -> None:
        """Raise DataInconsistent if the first comparison bars the store."""
        if self._is_rebuilding:
            await self._wait_step(server, server.tasks.start(self._finish_rebuild(server)), None)
        if server.store_trust.is_unconfirmed:
            from etcdkit.embed.self_repair.confirm import Confirmation

            confirmation = Confirmation(server, self._context)
            server.tasks.start(confirmation.run())
            repair = self._context.store_repair
            if repair is None or repair.donor is None:  # a donor was compared just now
                seconds = FIRST_COMPARISON_ELECTIONS * server.settings.election_timeout_seconds
                await self._wait_step(server, confirmation.first_result, max(seconds, FIRST_COMPARISON_SECONDS_MAX))

    async def _wait_step(self, server: Server, step: asyncio.Future[None], seconds: float | None) -> None:
        ends: set[asyncio.Future[Any]] = {step, server.fatal}
        await asyncio.wait(ends, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
        if server.fatal.done():
            raise server.fatal.result()

    async def _finish_rebuild(self, server: Server) -> None:
        """The log has no defragmentations, so the file has the largest size that the store has ever had."""
        server.backend.commit_soon()
        while server.backend.committed_index < server.state.applier.rebuild_index:  # until then, its size is unknown
            await asyncio.sleep(server.settings.tick_seconds)
        try:
            if 0 < server.settings.quota_bytes < 2 * server.backend.size_bytes():
                await server.upkeep.maintenance.defragment(recheck=always_permitted)
        except EtcdError as error:
            log_warn(server.log, "self-repair: cannot defragment the rebuilt store", error=str(error))
        with suppress(StorageError):
            self._record.save(self._record.load().without_rebuild())

    def on_closed(self, server: Server) -> None:
        error = server.fatal.result() if server.fatal.done() else None
        if self._context.is_on and isinstance(error, StoreDamaged | DataInconsistent):
            log_warn(self._context.log, "self-repair: start this member again, and it tries to repair its store")
            with suppress(StorageError, OSError):  # the next start verifies the store anyway
                self._record.update(
                    corrupt_mtime_ns=self._context.data_dir.db.stat().st_mtime_ns,
                    applied_index=server.backend.committed_index,
                    differs=isinstance(error, DataInconsistent),
                )
