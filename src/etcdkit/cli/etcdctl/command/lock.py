"""etcdctl lock: takes a lock, and holds it until it is interrupted, or while a command runs.

The keys are those of etcd's package `concurrency`, so all its users and this program exclude each other.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from etcdkit.base.go_text import to_text
from etcdkit.base.thread_pool import with_thread_pool
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.inherited import inherited_variables
from etcdkit.cli.etcdctl.child import ChildError, run_child
from etcdkit.cli.etcdctl.command.candidate import Candidate, session_lease
from etcdkit.client.rpc.queue import LOCK_LOST_TEXT, SESSION_TTL_SECONDS

if TYPE_CHECKING:
    from etcdkit.cli.etcdctl.session import Session
    from etcdkit.client.rpc.queue import Place, Queue


def run(session: Session) -> None:
    if not session.words:
        raise Exit(BAD_ARGS, "lock takes a lock name argument and an optional command to execute")
    session.printer()
    session.pass_context_on(session.words[1:])
    asyncio.run(with_thread_pool(_lock(session, session.arguments[0], session.words[1:])))


async def _lock(session: Session, name: bytes, command: list[str]) -> None:
    ttl = session.flags.integer("ttl")
    async with (
        await session.new_async_client() as client,
        session_lease(client, ttl if ttl > 0 else SESSION_TTL_SECONDS) as lease,
    ):
        candidate = Candidate(client, lease, name)
        place = await candidate.take_turn(lost_text=LOCK_LOST_TEXT)
        if command:
            await _run_command(session, candidate.queue, place, command)
            return
        found = await client.kv.get(place.key)
        if not found.kvs:
            raise Exit(ERROR, "lock lost on init")
        session.printer().get(found)
        session.printer().flush()
        await candidate.hold_turn(place, lost_text="session expired")


async def _run_command(session: Session, queue: Queue, place: Place, command: list[str]) -> None:
    """Run the command, then release the lock. Signals do not end the command: those of a terminal reach it, too."""
    lock = {"ETCD_LOCK_KEY": to_text(place.key), "ETCD_LOCK_REV": str(place.header.revision)}
    inherited = inherited_variables(session.environment, session.behavior)
    try:
        # In a thread, because the lease must be renewed meanwhile. Variables that are set already stay, as in etcdctl.
        await asyncio.to_thread(run_child, command, {**lock, **inherited})
    except ChildError:
        await queue.leave_quietly(place)
        raise
    await queue.leave(place.key, place.revision)
