"""Ends a repair: compares the running member's hash with its peers', and only then deletes the old store."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.tasks import run_on_thread
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.files import CORRUPT_NAME, delete_old_store
from etcdkit.embed.self_repair.hashes import Comparison, compare, hashes_of
from etcdkit.server.membership.peer_requests import HashAnswer, PeerHash, PeerVersions
from etcdkit.server.server import Server
from etcdkit.server.upkeep.corruption_check import DataInconsistent

# Each attempt reads whole stores, so the pause doubles.
PAUSE_SECONDS_FIRST: Final = 5.0


async def confirm_repair(server: Server, context: RepairContext) -> None:
    record, old_files = context.record, context.data_dir.member / CORRUPT_NAME
    pause = PAUSE_SECONDS_FIRST
    while (found := await _compare_with_peers(server)) == Comparison():
        is_alone = len(server.membership.get_members()) == 1
        if is_alone and not old_files.exists():
            return
        log_warn(server.log, "self-repair: no peer confirms the new store; keeping the old one", path=str(old_files))
        if is_alone:
            return
        await asyncio.sleep(pause)
        pause *= 2
    # The donor is among the equal ones, and this member, its copy, is no second witness.
    if found.different >= found.equal:
        server.end(DataInconsistent(f"the repaired store differs from that of a peer; the old one is in {old_files}"))
        return
    await run_on_thread(lambda: delete_old_store(old_files))
    with suppress(StorageError):  # then the next start compares again
        await run_on_thread(lambda: record.update(is_unchecked=False))
    log_info(server.log, "self-repair: the peers confirm the new store", equal_peers=found.equal)


async def _compare_with_peers(server: Server) -> Comparison:
    others = [member for member in server.membership.get_members() if member.id != server.member_id]
    versions = await PeerVersions(server.environment.fetch, timeout_seconds=server.settings.request_timeout_seconds)(
        others
    )
    others = [member for member in others if versions[member.id]]  # one that hangs would delay the result
    ask_others = hashes_of(others, server.cluster_id, server.environment.fetch, server.log)

    async def ask(revision: int) -> list[PeerHash]:
        own = await server.upkeep.maintenance.hash_kv(revision)
        answer = HashAnswer(hash=own.hash, compact_revision=own.compact_revision, revision=own.revision)
        return [PeerHash(member_id=server.member_id, endpoints=(), answer=answer), *await ask_others(revision)]

    try:
        return await compare(ask, server.store.current_revision) if others else Comparison()
    except EtcdError:  # the revision was compacted meanwhile
        return Comparison()
