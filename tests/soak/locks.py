"""Clients of the Lock service that give up a call, and repeat it with the same lease at another member.

They call only members under test. In upstream and in earlier releases, the clean-up of the first call can delete the
key that the second call holds.
"""

import asyncio
import time
from contextlib import AsyncExitStack, suppress

from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError, LeaseNotFound
from etcdkit.client.rpc.method import method_of
from etcdkit.client.rpc.queue import LOCK_LOST_TEXT
from etcdkit.pb.v3lock_pb2 import LockRequest, LockResponse
from tests.soak.cluster import retry

LOCK = method_of("Lock/Lock", LockResponse)
# No lease of a lock expires in a run, so only its holder may end it.
LEASE_SECONDS = 86400


class Lock:
    """One name. Each holder has a new lease and unlocks by revoking it, which is safe to repeat."""

    def __init__(self, name):
        self._name = name
        self._held_key = None

    async def acquire(self, client, lease, timeout):
        key = (await client.call(LOCK, LockRequest(name=self._name, lease=lease), timeout)).key
        assert self._held_key is None, f"the lock has two holders: {self._held_key} and {key}"
        self._held_key = key

    async def release(self, client, lease):
        found = await retry(client.kv.get, self._held_key)
        assert found.kvs, f"the lock can have two holders: the key of the first, {self._held_key}, was deleted"
        self._held_key = None
        await revoke(client, lease)


async def grant(client):
    return (await retry(client.lease.grant, LEASE_SECONDS)).ID


async def revoke(client, lease):
    await retry(client.lease.revoke, lease, done_if=LeaseNotFound)


async def contend(load, lock):
    board, chance = load.board, load.chance
    async with board.client() as client, AsyncExitStack() as stack:
        direct = [await stack.enter_async_context(board.client(number)) for number in range(board.size)]
        lease = await grant(client)
        while await load.wait_turn(0):
            if not board.ours():
                await asyncio.sleep(1)
                continue
            began_at = time.monotonic()
            try:
                await lock.acquire(direct[chance.choice(board.ours())], lease, chance.uniform(0.05, 1.5))
            except EtcdError as error:
                # This client causes both: it gives up early, and the clean-up of that call can end its next one.
                if error.code != DEADLINE_EXCEEDED and LOCK_LOST_TEXT not in str(error):
                    load.availability.fail("lock", error, began_at)
                load.ledger.counts["repeated lock calls"] += 1
                continue
            await asyncio.sleep(chance.uniform(0, 0.6))
            await lock.release(client, lease)
            load.ledger.counts["locks"] += 1
            lease = await grant(client)
        await revoke(client, lease)


async def give_up_at_a_disconnected_member(board, victim, other):
    """The waiter gets the lock at `other`, and still holds it when `victim` returns with its clean-up."""
    lock = Lock(b"locks/disconnected")
    async with board.client(victim) as first, board.client(other) as second:
        holder, waiter = await grant(first), await grant(second)
        await retry(lock.acquire, second, holder, 5)
        waiting = asyncio.ensure_future(lock.acquire(first, waiter, 1.3))
        await asyncio.sleep(1)
        async with board.links.disconnected(victim):
            with suppress(EtcdError):
                await waiting
            await board.find_leader(set(range(board.size)) - {victim})
            await lock.release(second, holder)
            await retry(lock.acquire, second, waiter, 5)
        await retry(first.kv.put, b"reconnected")
        await lock.release(second, waiter)
