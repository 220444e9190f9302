"""Locks and elections: one holder at a time, whose key lives as long as its lease.

They exclude each other with `etcdctl lock`, `etcdctl elect`, and the clients of Go.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import TYPE_CHECKING, Self

from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.lease import AsyncLease
from etcdkit.client.aio.runtime import AsyncFlag
from etcdkit.client.aio.waiting import AsyncWaitingCalls
from etcdkit.client.errors import LeaseLost, explain
from etcdkit.client.rpc import method
from etcdkit.client.rpc.queue import Place, Queue
from etcdkit.client.rpc.request import compare, put_request, txn_request
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.values import KeyValue

if TYPE_CHECKING:
    from etcdkit.client.aio.client import AsyncClient


class AsyncLock:
    """An exclusive lock for the time of a block, which begins as soon as the lock is free.

    ```python
    async with client.lock("job", ttl=10) as lock:
        print("send this number with each write:", lock.revision)
    ```

    `revision` grows from holder to holder: a storage that refuses smaller numbers is safe from a holder that
    was paused. `lost` is set when the lock may have gone to another client, for example after a cut connection.
    """

    def __init__(self, client: AsyncClient, name: Text, ttl: int, timeout: float | None, value: Text = b"") -> None:
        self._client = client
        self._lease = AsyncLease(client, ttl)
        self._name = client.space.key(name)
        self._timeout = timeout
        self._value = to_bytes(value)
        self._place: Place | None = None

    @property
    def lost(self) -> AsyncFlag:
        """Is set when another client may hold the lock: `lock.lost.is_set()`."""
        return self._lease.lost

    @property
    def revision(self) -> int:
        """The fencing token: a number that is larger than that of each earlier holder."""
        assert self._place is not None, "the block has not begun"
        return self._place.revision

    async def __aenter__(self) -> Self:
        await self._lease.__aenter__()
        try:
            queue = Queue(AsyncWaitingCalls(self._client, self._lease, self._timeout), self._name)
            self._place = await queue.enter(self._lease.id, self._value)
            if await queue.wait_turn(self._place) is None:
                raise LeaseLost
        except BaseException as error:
            await self._lease.__aexit__()
            if isinstance(error, EtcdError):
                raise explain(error) from None
            raise
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self._lease.__aexit__()  # deletes the key


class AsyncLeadership(AsyncLock):
    """A lock whose holder tells all others a value."""

    async def proclaim(self, value: Text) -> None:
        """Replace the value. Raise LeaseLost if this candidate leads no longer.

        ```python
        async with client.election("leader").campaign("host-a") as leadership:
            await leadership.proclaim("host-a, ready")
        ```
        """
        assert self._place is not None, "the block has not begun"
        key = self._place.key
        request = txn_request(
            [compare("create", key, "=", self.revision)], [put_request(key, to_bytes(value), lease=self._lease.id)]
        )
        answer = await self._client.call(method.KV_TXN, request)
        if not answer.succeeded:
            raise LeaseLost


class AsyncElection:
    """An election: one candidate leads, the others wait for their turn.

    ```python
    async with client.election("leader").campaign("host-a"):
        print("host-a leads")
    ```
    """

    def __init__(self, client: AsyncClient, name: Text) -> None:
        self._client = client
        self._name = name

    def campaign(self, value: Text, *, ttl: int = 10, timeout: float | None = None) -> AsyncLeadership:
        """Return the leadership: its block begins when this candidate leads, and ends it.

        ```python
        async with client.election("leader").campaign("host-a", ttl=10, timeout=60) as leadership:
            print("host-a leads since revision", leadership.revision)
        ```
        """
        return AsyncLeadership(self._client, self._name, ttl, timeout, value)

    async def leader(self) -> KeyValue | None:
        """Return the key of the leader, with its value; None if there is no leader.

        ```python
        leader = await client.election("leader").leader()
        print(leader.text if leader else "no leader")
        ```
        """
        found = await self._queue().first()
        return self._client.space.kv(found.kvs[0]) if found.kvs else None

    async def observe(self) -> AsyncIterator[KeyValue]:
        """Yield who leads, and again after each change.

        ```python
        election = client.election("leader")
        async with election.campaign("host-a"):
            async for leader in election.observe():
                print(leader.text, "leads")
                break
        ```
        """
        async with aclosing(self._queue().observe()) as leaders:
            async for found in leaders:
                yield self._client.space.kv(found.kvs[0])

    def _queue(self) -> Queue:
        return Queue(AsyncWaitingCalls(self._client), self._client.space.key(self._name))
