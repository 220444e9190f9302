# Generated from client/aio/lock.py by tools/generate_sync_client.py. Do not edit.
"""Locks and elections: one holder at a time, whose key lives as long as its lease.

They exclude each other with `etcdctl lock`, `etcdctl elect`, and the clients of Go.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import TYPE_CHECKING, Self

from etcdkit.base.errors import EtcdError
from etcdkit.client.errors import LeaseLost, explain
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import compare, put_request, txn_request
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.sync.lease import Lease
from etcdkit.client.sync.queue import Place, Queue
from etcdkit.client.sync.runtime import Flag
from etcdkit.client.sync.waiting import WaitingCalls
from etcdkit.client.values import KeyValue

if TYPE_CHECKING:
    from etcdkit.client.sync.client import Client


class Lock:
    """An exclusive lock for the time of a block, which begins as soon as the lock is free.

    ```python
    with client.lock("job", ttl=10) as lock:
        print("send this number with each write:", lock.revision)
    ```

    `revision` grows from holder to holder: a storage that refuses smaller numbers is safe from a holder that
    was paused. `lost` is set when the lock may have gone to another client, for example after a cut connection.
    """

    def __init__(self, client: Client, name: Text, ttl: int, timeout: float | None, value: Text = b"") -> None:
        self._client = client
        self._lease = Lease(client, ttl)
        self._name = client.space.key(name)
        self._timeout = timeout
        self._value = to_bytes(value)
        self._place: Place | None = None

    @property
    def lost(self) -> Flag:
        """Is set when another client may hold the lock: `lock.lost.is_set()`."""
        return self._lease.lost

    @property
    def revision(self) -> int:
        """The fencing token: a number that is larger than that of each earlier holder."""
        assert self._place is not None, "the block has not begun"
        return self._place.revision

    def __enter__(self) -> Self:
        self._lease.__enter__()
        try:
            queue = Queue(WaitingCalls(self._client, self._lease, self._timeout), self._name)
            self._place = queue.enter(self._lease.id, self._value)
            if queue.wait_turn(self._place) is None:
                raise LeaseLost
        except BaseException as error:
            self._lease.__exit__()
            if isinstance(error, EtcdError):
                raise explain(error) from None
            raise
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._lease.__exit__()  # deletes the key


class Leadership(Lock):
    """A lock whose holder tells all others a value."""

    def proclaim(self, value: Text) -> None:
        """Replace the value. Raise LeaseLost if this candidate leads no longer.

        ```python
        with client.election("leader").campaign("host-a") as leadership:
            leadership.proclaim("host-a, ready")
        ```
        """
        assert self._place is not None, "the block has not begun"
        key = self._place.key
        request = txn_request(
            [compare("create", key, "=", self.revision)], [put_request(key, to_bytes(value), lease=self._lease.id)]
        )
        answer = self._client.call(method.KV_TXN, request)
        if not answer.succeeded:
            raise LeaseLost


class Election:
    """An election: one candidate leads, the others wait for their turn.

    ```python
    with client.election("leader").campaign("host-a"):
        print("host-a leads")
    ```
    """

    def __init__(self, client: Client, name: Text) -> None:
        self._client = client
        self._name = name

    def campaign(self, value: Text, *, ttl: int = 10, timeout: float | None = None) -> Leadership:
        """Return the leadership: its block begins when this candidate leads, and ends it.

        ```python
        with client.election("leader").campaign("host-a", ttl=10, timeout=60) as leadership:
            print("host-a leads since revision", leadership.revision)
        ```
        """
        return Leadership(self._client, self._name, ttl, timeout, value)

    def leader(self) -> KeyValue | None:
        """Return the key of the leader, with its value; None if there is no leader.

        ```python
        leader = client.election("leader").leader()
        print(leader.text if leader else "no leader")
        ```
        """
        found = self._queue().first()
        return self._client.space.kv(found.kvs[0]) if found.kvs else None

    def observe(self) -> Iterator[KeyValue]:
        """Yield who leads, and again after each change.

        ```python
        election = client.election("leader")
        with election.campaign("host-a"):
            for leader in election.observe():
                print(leader.text, "leads")
                break
        ```
        """
        with closing(self._queue().observe()) as leaders:
            for found in leaders:
                yield self._client.space.kv(found.kvs[0])

    def _queue(self) -> Queue:
        return Queue(WaitingCalls(self._client), self._client.space.key(self._name))
