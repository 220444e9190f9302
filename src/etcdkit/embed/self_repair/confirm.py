"""Ends a repair: compares the running member's hash with its witnesses', and only then deletes the old store.

Clients wait for the first comparison: up to five seconds, or three election timeouts if that is longer. An unconfirmed
member still takes part in Raft. As the leader, it sends a copy to a follower only if the quorum needs that follower,
or if no other voter takes over: see `leader_placement`. The follower then agrees with the donor, even a diverged one.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.files import CORRUPT_NAME, delete_old_store
from etcdkit.embed.self_repair.survey import RepairSurvey
from etcdkit.server.datadir.peers import LocalMember, PeerFacts, StoreVerdict, find_agreements, judge
from etcdkit.server.server import Server
from etcdkit.server.store_trust import StoreTrust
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
        self._context = context
        self._old_files = context.data_dir.member / CORRUPT_NAME
        self.first_result: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    async def run(self) -> None:
        server, clock = self._server, asyncio.get_running_loop().time
        asked: set[int] = set()
        due, pause = clock(), PAUSE_SECONDS_FIRST
        while not await self._is_accepted():
            if not self._context.is_on:  # nothing is compared, but an operator can still accept the store
                self._admit_clients()
                await asyncio.sleep(POLL_SECONDS)
                continue
            members = server.membership.get_members()
            local = LocalMember(cluster_id=server.cluster_id, member_id=server.member_id, members=members)
            survey = RepairSurvey(self._context, local)
            witnesses = {peer.member.id: peer.member for peer in await survey.ask_all(local.others) if peer.is_witness}
            if witnesses.keys() - asked:
                due, pause = clock(), PAUSE_SECONDS_FIRST
            if clock() >= due:
                if await self._compare(survey, list(witnesses.values())) != StoreVerdict.UNCONFIRMED:
                    return
                asked, due, pause = set(witnesses), clock() + pause, min(2 * pause, PAUSE_SECONDS_MAX)
            await asyncio.sleep(POLL_SECONDS)
        self._admit_clients()
        await self._finish("self-repair: the new store is accepted without a witness")

    def _admit_clients(self) -> None:
        if not self.first_result.done():
            self.first_result.set_result(None)

    async def _is_accepted(self) -> bool:
        try:
            if len(self._server.membership.get_members()) == 1 and not await run_on_thread(self._old_files.exists):
                return True  # there is nothing to keep, and no peer to ask
            return await run_on_thread(self._record.accept_mark.exists)
        except OSError:  # the next poll tries again
            return False

    async def _compare(self, survey: RepairSurvey, witnesses: Sequence[Member]) -> StoreVerdict:
        server = self._server
        hash_own = server.upkeep.maintenance.hash_kv
        hashes = await survey.ask_hashes(witnesses, server.store.current_revision, hash_own) if witnesses else {}
        # Ask again, because a witness may have become a copy meanwhile.
        answers = {peer.member.id: peer for peer in await survey.ask_all(witnesses)}
        peers = [answers.get(member.id) or PeerFacts(member=member) for member in survey.local.others]
        for peer in peers:
            peer.history = hashes.get(peer.member.id)
        own = hashes.get(server.member_id)
        verdict = judge(survey.local, self._context.origin_id, own, peers)
        if verdict == StoreVerdict.DIFFERS:
            text = f"the repaired store differs from that of a peer; the old one is in {self._old_files}"
            server.end(DataInconsistent(text))
            return verdict
        self._admit_clients()
        if differing := [answers[each].name for each, agrees in find_agreements(own, peers).items() if not agrees]:
            log_warn(server.log, "self-repair: other members have other data", members=differing)
        if verdict == StoreVerdict.CONFIRMED:
            await self._finish("self-repair: the peers confirm the new store")
        else:
            log_warn(
                server.log,
                "self-repair: no peer confirms the new store; keeping the old one",
                path=str(self._old_files),
                advice=f"Start all members. Or check the data, and accept it with `{self._record.accept_command}`",
            )
        return verdict

    async def _finish(self, text: str) -> None:
        def change_files() -> None:
            delete_old_store(self._old_files)
            self._record.update(is_unchecked=False)
            self._record.accept_mark.unlink(missing_ok=True)

        with suppress(StorageError, OSError):  # then the next start compares again
            await run_on_thread(change_files)
        self._server.store_trust = StoreTrust.TRUSTED
        log_info(self._server.log, text)
