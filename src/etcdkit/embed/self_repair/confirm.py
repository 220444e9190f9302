"""Ends a repair: compares the running member's hash with its witnesses', and only then deletes the old store."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.tasks import run_on_thread
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.files import CORRUPT_NAME, delete_old_store
from etcdkit.embed.self_repair.hashes import StoreVerdict, compare, hashes_of, judge
from etcdkit.embed.self_repair.rules import Unusable
from etcdkit.embed.self_repair.survey import Unsupported, ask_status
from etcdkit.server.membership.peer_requests import HashAnswer, PeerHash
from etcdkit.server.server import Server
from etcdkit.server.upkeep.corruption_check import DataInconsistent
from etcdkit.state.members import Member

POLL_SECONDS: Final = 1.0
# Each comparison reads whole stores, so the pause doubles until another witness appears.
PAUSE_SECONDS_FIRST: Final = 5.0
PAUSE_SECONDS_MAX: Final = 3600.0


class Confirmation:
    def __init__(self, server: Server, context: RepairContext) -> None:
        self._server = server
        self._record = context.record
        self._fetch = context.tls.fetch
        self._origin_id = context.record.load().origin_id
        self._old_files = context.data_dir.member / CORRUPT_NAME

    async def run(self) -> None:
        clock = asyncio.get_running_loop().time
        asked: set[int] = set()
        due, pause = clock(), PAUSE_SECONDS_FIRST
        while not await self._is_accepted():
            witnesses = await self._find_witnesses()
            if witnesses.keys() - asked:
                due, pause = clock(), PAUSE_SECONDS_FIRST
            if clock() >= due:
                if await self._conclude(await self._compare(list(witnesses.values()))):
                    return
                asked, due, pause = set(witnesses), clock() + pause, min(2 * pause, PAUSE_SECONDS_MAX)
            await asyncio.sleep(POLL_SECONDS)
        await self._finish("self-repair: the new store is accepted without a witness")

    async def _is_accepted(self) -> bool:
        if len(self._server.membership.get_members()) == 1 and not await run_on_thread(self._old_files.exists):
            return True  # there is nothing to keep, and no peer to ask
        return await run_on_thread(self._record.accept_mark.exists)

    def _get_voters(self) -> list[Member]:
        return [member for member in self._server.membership.get_members() if not member.is_learner]

    async def _find_witnesses(self) -> dict[int, Member]:
        others = [member for member in self._get_voters() if member.id != self._server.member_id]
        answers = await asyncio.gather(*map(self._is_witness, others))
        return {member.id: member for member, is_witness in zip(others, answers, strict=True) if is_witness}

    async def _is_witness(self, member: Member) -> bool:
        try:
            _, status = await ask_status(member, self._server.cluster_id, self._fetch)
        except Unusable as why:
            return isinstance(why, Unsupported)
        return status.is_running and not status.is_unconfirmed_copy

    async def _compare(self, witnesses: Sequence[Member]) -> StoreVerdict:
        server = self._server
        ask_others = hashes_of(witnesses, server.cluster_id, self._fetch, server.log)

        async def ask(revision: int) -> list[PeerHash]:
            own = await server.upkeep.maintenance.hash_kv(revision)
            answer = HashAnswer(hash=own.hash, compact_revision=own.compact_revision, revision=own.revision)
            return [PeerHash(member_id=server.member_id, endpoints=(), answer=answer), *await ask_others(revision)]

        try:
            agreements = await compare(ask, server.store.current_revision) if witnesses else {}
        except EtcdError:  # the revision was compacted meanwhile
            return StoreVerdict.UNCONFIRMED
        for member in witnesses:
            if not await self._is_witness(member):  # it may have become a copy meanwhile
                agreements.pop(member.id, None)
        return judge(self._origin_id, agreements, voter_count=len(self._get_voters()))

    async def _conclude(self, verdict: StoreVerdict) -> bool:
        """Return whether the repair has ended."""
        if verdict == StoreVerdict.CONFIRMED:
            await self._finish("self-repair: the peers confirm the new store")
        elif verdict == StoreVerdict.DIFFERS:
            text = f"the repaired store differs from that of a peer; the old one is in {self._old_files}"
            self._server.end(DataInconsistent(text))
        else:
            accept = shlex.join(["touch", str(self._record.accept_mark)])
            log_warn(
                self._server.log,
                "self-repair: no peer confirms the new store; keeping the old one",
                path=str(self._old_files),
                advice=f"Start all members. Or check the data, and accept the new store with `{accept}`",
            )
        return verdict != StoreVerdict.UNCONFIRMED

    async def _finish(self, text: str) -> None:
        def change_files() -> None:
            delete_old_store(self._old_files)
            with suppress(StorageError, OSError):  # then the next start compares again
                self._record.update(is_unchecked=False)
                self._record.accept_mark.unlink(missing_ok=True)

        await run_on_thread(change_files)
        self._server.metrics.is_unconfirmed_copy = False
        log_info(self._server.log, text)
