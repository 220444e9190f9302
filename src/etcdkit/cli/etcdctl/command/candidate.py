"""A candidate for a lock or a leadership: this process in a queue, with a lease that is renewed in the background.

    acquire  puts a key into the queue, and waits until it is the first
    hold     waits for a signal, then deletes the key

A signal during `acquire` deletes the key, too, and ends the command with an error.

A turn is lost when its key is gone, or when the last acknowledged renewal of its lease has run out. Calls that fail
before that, for example in an election, are no loss.
"""

import asyncio

from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError
from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.etcdctl.interruption import CLEANUP_SECONDS, Interrupted, Interruption
from etcdkit.client.aio.lease import RETRY_SECONDS, AsyncLease
from etcdkit.client.aio.runtime import AsyncFlag
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.queue import SESSION_TTL_SECONDS, Calls, Place, Queue, leave_request


def session_lease(client: AsyncRpcClient, ttl: int = SESSION_TTL_SECONDS) -> AsyncLease:
    """Return the lease of a command. As in etcdctl, it is not revoked after its block."""
    return AsyncLease(client, ttl, is_revoked=False)


class Candidate:
    """A candidate in the queue of one name."""

    def __init__(self, calls: Calls, lease: AsyncLease, name: bytes) -> None:
        self._lease = lease
        self.queue = Queue(calls, name)
        self._signals = Interruption()

    @property
    def is_lost(self) -> bool:
        return self._lease.lost.is_set()

    async def acquire(self, value: bytes = b"", *, lost_text: str) -> Place:
        """Wait until its key is the first. Raise Exit with `lost_text` if the lease was lost meanwhile."""
        async with self._signals.stops_block():
            place = await self.queue.enter(self._lease.id, value)
            header = await self.queue.wait_turn(place)
        if header is None or self.is_lost:
            raise Exit(ERROR, lost_text)
        place.header = header
        return place

    async def hold(self, place: Place, *, lost_text: str) -> None:
        """Wait for a signal, then delete the key. Raise Exit with `lost_text` if the key is lost before."""
        try:
            async with self._signals.stops_block():
                await self.guard(place, until=AsyncFlag())
        except Interrupted:
            await self.release(place)
        else:
            raise Exit(ERROR, lost_text)

    async def guard(self, place: Place, *, until: AsyncFlag) -> None:
        """Return when the key is lost, or the flag is set."""
        async with asyncio.TaskGroup() as group:
            waits = (self._lease.lost.wait(), until.wait(), self._watch_key(place))
            tasks = [group.create_task(each) for each in waits]
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in tasks:
                task.cancel()

    async def release(self, place: Place) -> bool:
        """Delete the key; return whether it was still there. Raise EtcdError."""
        try:
            async with asyncio.timeout(CLEANUP_SECONDS):
                return (await self.queue.txn(leave_request(place.key, place.revision))).succeeded
        except TimeoutError:
            raise EtcdError("context deadline exceeded", DEADLINE_EXCEEDED) from None

    async def _watch_key(self, place: Place) -> None:
        revision = place.header.revision
        while not self.is_lost:
            try:
                await self.queue.wait_gone(place, revision)
                self._lease.lost.set()
            except EtcdError:
                revision = 0
                await asyncio.sleep(RETRY_SECONDS)
