"""etcdctl lock: takes a lock, and holds it until it is interrupted, or while a command runs.

The keys are those of etcd's package `concurrency`, so all its users and this program exclude each other.
Unlike upstream, it stops the command if the lock is lost: the next holder may be running. The same holds if
etcdctl is killed (guardian.py), and for the children of a command that a signal has ended.
"""

__lazy_modules__ = ["etcdkit.cli.etcdctl.guardian"]

import asyncio
import sys
import threading
from contextlib import AbstractContextManager, closing, nullcontext
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.go.text import to_text
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.inherited import inherited_variables
from etcdkit.cli.etcdctl.child import ChildError, check_exit_code
from etcdkit.cli.etcdctl.command.candidate import Candidate, session_lease
from etcdkit.cli.etcdctl.guardian import Guardian
from etcdkit.cli.etcdctl.process_tree import ProcessTree
from etcdkit.cli.etcdctl.session import Session
from etcdkit.client.aio.runtime import AsyncFlag
from etcdkit.client.rpc.queue import LOCK_LOST_TEXT, SESSION_TTL_SECONDS, Place

LOST_TEXT: Final = "the lock was lost while the command ran"


def run(session: Session) -> None:
    if not session.words:
        raise Exit(BAD_ARGS, "lock takes a lock name argument and an optional command to execute")
    session.printer()
    session.pass_context_on(session.words[1:])
    with _prepare_command() if session.words[1:] else nullcontext() as processes:
        asyncio.run(_lock(session, session.arguments[0], processes))


def _prepare_command() -> AbstractContextManager[Guardian | ProcessTree]:
    if sys.platform == "win32":  # It cannot fork.
        return nullcontext(ProcessTree())
    else:
        return closing(Guardian())


async def _lock(session: Session, name: bytes, processes: Guardian | ProcessTree | None) -> None:
    ttl = session.flags.integer("ttl")
    async with (
        await session.new_async_client() as client,
        session_lease(client, ttl if ttl > 0 else SESSION_TTL_SECONDS) as lease,
    ):
        candidate = Candidate(client, lease, name)
        place = await candidate.acquire(lost_text=LOCK_LOST_TEXT)
        if processes is not None:
            await _run_command(session, candidate, place, processes)
            return
        found = await client.kv.get(place.key)
        if not found.kvs:
            raise Exit(ERROR, "lock lost on init")
        session.printer().get(found)
        session.printer().flush()
        await candidate.hold(place, lost_text="session expired")


async def _run_command(session: Session, candidate: Candidate, place: Place, processes: Guardian | ProcessTree) -> None:
    """Run the command, then release the lock. Signals do not end the command: those of a terminal reach it, too."""
    lock = {"ETCD_LOCK_KEY": to_text(place.key), "ETCD_LOCK_REV": str(place.header.revision)}
    try:
        processes.start(session.words[1:], {**inherited_variables(session.environment, session.behavior), **lock})
    except ChildError:
        await _release(session, candidate, place)
        raise
    ended = AsyncFlag()
    # A daemon thread: a command that cannot be stopped must not keep etcdctl from saying so.
    threading.Thread(target=_wait, args=(processes, ended), daemon=True).start()
    await candidate.guard(place, until=ended)
    if not candidate.is_lost and (processes.exit_code or 0) < 0:
        # A hangup may end a shell, and spare the job that it waits for. In a thread, so that the lease is renewed.
        if left := await asyncio.to_thread(processes.stop):
            session.warn(f"these processes of the command could not be stopped: {' '.join(map(str, left))}")
    if candidate.is_lost or not await _release(session, candidate, place):
        if left := processes.stop():
            raise Exit(ERROR, f"{LOST_TEXT}, and these processes could not be stopped: {' '.join(map(str, left))}")
        raise Exit(ERROR, f"{LOST_TEXT}; it and its children have ended")
    assert processes.exit_code is not None
    check_exit_code(processes.exit_code)


def _wait(processes: Guardian | ProcessTree, ended: AsyncFlag) -> None:
    processes.wait()
    ended.set()


async def _release(session: Session, candidate: Candidate, place: Place) -> bool:
    """Return False if the key was gone. If the cluster does not answer, the command has still had a valid lease."""
    try:
        return await candidate.release(place)
    except EtcdError as error:
        session.warn(f"the lock was not released ({error}); it ends with its lease")
        return True
