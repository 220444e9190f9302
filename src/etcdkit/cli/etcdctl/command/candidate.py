"""A candidate for a lock or a leadership: this process in a queue, with a lease that is renewed in the background.

    take_turn    puts a key into the queue, and waits until it is the first
    hold_turn    waits for a signal, then deletes the key

A signal during `take_turn` deletes the key, too, and ends the command with an error.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.etcdctl.interruption import Interrupted, Interruption
from etcdkit.client.aio.lease import AsyncLease
from etcdkit.client.rpc.queue import SESSION_TTL_SECONDS, Queue

if TYPE_CHECKING:
    from etcdkit.client.rpc.aio import AsyncRpcClient
    from etcdkit.client.rpc.queue import Calls, Place


def session_lease(client: AsyncRpcClient, ttl: int = SESSION_TTL_SECONDS) -> AsyncLease:
    """Return the lease of a command. As in etcdctl, it is not revoked after its block."""
    return AsyncLease(client, ttl, is_revoked=False)


class Candidate:
    """A candidate in the queue of one name."""

    def __init__(self, calls: Calls, lease: AsyncLease, name: bytes) -> None:
        self._lease = lease
        self.queue = Queue(calls, name)
        self._signals = Interruption()

    async def take_turn(self, value: bytes = b"", *, lost_text: str) -> Place:
        """Wait for the turn. Raise Exit with `lost_text` if the lease was lost meanwhile."""
        async with self._signals.stops_block():
            place = await self.queue.enter(self._lease.id, value)
            header = await self.queue.wait_turn(place)
        if header is None:
            raise Exit(ERROR, lost_text)
        place.header = header
        return place

    async def hold_turn(self, place: Place, *, lost_text: str) -> None:
        """Wait for a signal, then end the turn. Raise Exit with `lost_text` if the lease is lost before."""
        try:
            async with self._signals.stops_block():
                await self._lease.lost.wait()
        except Interrupted:
            await self.queue.leave(place.key, place.revision)
        else:
            raise Exit(ERROR, lost_text)
