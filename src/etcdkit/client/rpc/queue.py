"""The queue of a lock or an election: keys with a common prefix, in the order of their creation.

    name/<lease>   create_revision 7    holds the lock, or leads
    name/<other>   create_revision 9    waits until 7 is deleted
    name/<third>   create_revision 12   waits until 9 is deleted

A place in the queue is a key that lives as long as its lease. A waiter watches only the key right before its own: when
that one is deleted, only one waiter wakes up, and nothing is polled.

Clients use it over the network, and the members' Lock and Election services inside the member: see `Calls`.

Rules
  * The read that finds no earlier key must find the own one: its lease may have expired meanwhile, and another waiter
    has the place (upstream issue 11456: a waiter whose lease has expired must not get the lock).
  * If a call stops waiting, its key is deleted. If that fails, the key ends with its lease.
  * That deletion can be applied at any later time, when another call with the same lease has adopted the key and holds
    the lock. Behind an earlier key it holds no lock, so any call deletes it there. The first key is deleted only by the
    call that created it, and only if it is unchanged. A call that adopts an unchanged key therefore rewrites it.

Upstream: clientv3/concurrency. Details that the source leaves open are those of a running 3.5.1.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from dataclasses import dataclass
from typing import Final, Protocol

from google.protobuf.message import Message

from etcdkit.base.errors import UNKNOWN, EtcdError
from etcdkit.client.core.watch_cancel import cancel_text
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import Method
from etcdkit.client.rpc.request import compare, put_request, range_request, txn_request, watch_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

# The TTL of a session's lease if the caller does not choose one; upstream's defaultSessionTTL.
SESSION_TTL_SECONDS: Final = 60
# The error of a waiter for a lock whose key is gone; upstream's ErrSessionExpired.
LOCK_LOST_TEXT: Final = "mutex: session is expired"


class Watch(Protocol):
    """One watch on a stream of its own."""

    async def read(self) -> rpc.WatchResponse | None:
        """Return the next response, or None after a cancellation. Raise EtcdError."""

    def close(self) -> None: ...


class Calls(Protocol):
    """The calls that a queue makes: an AsyncClient, or calls inside a member."""

    async def call[Answer: Message](self, target: Method[Answer], request: Message) -> Answer:
        """Make one call. Raise EtcdError."""

    def watch(self, request: rpc.WatchCreateRequest) -> Watch: ...


@dataclass(slots=True)
class Place:
    """A key in the queue."""

    key: bytes
    revision: int  # the create revision
    lease: int
    header: rpc.ResponseHeader  # of the response that contained it
    value: bytes  # the key's value; another one than requested if the key existed before
    is_adopted: bool = False  # an earlier call with the same lease created the key


def leave_request(key: bytes, revision: int) -> rpc.TxnRequest:
    """Return the deletion of a key. It succeeds only if the key is still the one created at `revision`."""
    return txn_request([compare("create", key, "=", revision)], [rpc.DeleteRangeRequest(key=key)])


class Queue:
    """The queue of one name, for one caller."""

    def __init__(self, calls: Calls, name: bytes) -> None:
        self._calls = calls
        self.prefix = name + b"/"

    # -- places

    async def enter(self, lease: int, value: bytes = b"") -> Place:
        """Take a place, or adopt the one that this lease already has. If its value differs, the caller must put it."""
        lease = lease or await self.grant()
        key = self.prefix + b"%x" % lease
        is_absent = compare("create", key, "=", 0)
        request = txn_request([is_absent], [put_request(key, value, lease=lease)], [range_request(key)])
        while True:
            response = await self.txn(request)
            if response.succeeded:
                return Place(key, response.header.revision, lease, response.header, value)
            found = response.responses[0].response_range.kvs[0]
            needs_rewrite = found.version == 1 and found.value == value
            if not needs_rewrite or await self._maybe_rewrite(found):
                return Place(key, found.create_revision, lease, response.header, found.value, is_adopted=True)

    async def _maybe_rewrite(self, found: kv_pb2.KeyValue) -> bool:
        """Give the key a new version, unless it was deleted since it was found."""
        created_then = compare("create", found.key, "=", found.create_revision)
        rewrite = put_request(found.key, ignore_value=True, ignore_lease=True)
        return (await self.txn(txn_request([created_then], [rewrite]))).succeeded

    async def grant(self) -> int:
        """Return a new session lease. It is never renewed."""
        return (await self._calls.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(TTL=SESSION_TTL_SECONDS))).ID

    async def wait_turn(self, place: Place) -> rpc.ResponseHeader | None:
        """Wait until `place` is the first in the queue.

        Return the header of the response that shows it, or None if its key was deleted while it waited.
        """
        has_waited = False
        request = range_request(
            self.prefix,
            prefix=True,
            limit=2,
            sort_order=rpc.RangeRequest.DESCEND,
            sort_target=rpc.RangeRequest.CREATE,
            keys_only=True,
        )
        request.max_create_revision = place.revision
        try:
            while True:
                found = await self._calls.call(method.KV_RANGE, request)
                ahead = [kv for kv in found.kvs if kv.create_revision < place.revision]
                if not ahead:
                    break
                has_waited = True
                await self._wait_deleted(ahead[0].key, found.header.revision + 1)
        except asyncio.CancelledError, TimeoutError, EtcdError:
            await self.abandon(place)
            raise
        if [kv.key for kv in found.kvs] != [place.key]:
            return None
        return found.header if has_waited else place.header

    async def abandon(self, place: Place) -> None:
        """Delete the key of a call that stops waiting, unless another call may hold the lock with it."""
        deletion = rpc.DeleteRangeRequest(key=place.key)
        is_first = compare("create", self.prefix, ">", place.revision - 1)
        is_first.range_end = range_request(self.prefix, prefix=True).range_end
        created_then = compare("create", place.key, "=", place.revision)
        request = txn_request([created_then], [txn_request([is_first], [], [deletion])])
        if not place.is_adopted:
            is_unchanged = compare("mod", place.key, "=", place.revision)
            request = txn_request([is_unchanged], [deletion], [request])
        with suppress(EtcdError):
            await self.txn(request)

    async def wait_gone(self, place: Place, revision: int) -> None:
        """Return when the key is deleted. It existed at `revision`; with 0 it is read first. Raise EtcdError."""
        while True:
            if not revision:
                found = await self._calls.call(method.KV_RANGE, range_request(place.key, keys_only=True))
                if [kv.create_revision for kv in found.kvs] != [place.revision]:
                    return
                revision = found.header.revision
            if await self._wait_deleted(place.key, revision + 1):
                return
            revision = 0

    async def leave(self, key: bytes, revision: int) -> rpc.ResponseHeader:
        """Delete the key, if it is still the one created at `revision`."""
        return (await self.txn(leave_request(key, revision))).header

    async def txn(self, request: rpc.TxnRequest) -> rpc.TxnResponse:
        return await self._calls.call(method.KV_TXN, request)

    # -- the first in the queue

    async def first(self) -> rpc.RangeResponse:
        """Return the oldest key of the queue, if there is one."""
        request = range_request(
            self.prefix,
            prefix=True,
            limit=1,
            sort_order=rpc.RangeRequest.ASCEND,
            sort_target=rpc.RangeRequest.CREATE,
        )
        return await self._calls.call(method.KV_RANGE, request)

    async def observe(self) -> AsyncGenerator[rpc.RangeResponse]:
        """Yield the first key, and again whenever it gets a new value or another key is the first. Raise EtcdError.

        Use it with `contextlib.aclosing`, so that its watch ends with the block.
        """
        while True:
            found = await self.first()
            first = found.kvs[0] if found.kvs else await self._wait_entry(found.header.revision + 1)
            if first is None:
                continue
            if not found.kvs:
                found.header.revision = first.mod_revision
            yield rpc.RangeResponse(header=found.header, kvs=[first])
            following = watch_request(first.key, start_revision=found.header.revision + 1)
            async with aclosing(self._events(following)) as events:
                async for header, event in events:
                    if event.type == kv_pb2.Event.DELETE:
                        break
                    # As in 3.5: `more` and `count` are those of the first read.
                    yield rpc.RangeResponse(header=header, kvs=[event.kv], more=found.more, count=found.count)

    # -- watches

    async def _wait_entry(self, revision: int) -> kv_pb2.KeyValue | None:
        """Wait for the first key in an empty queue; return it, or None if the queue must be read again."""
        request = watch_request(self.prefix, prefix=True, start_revision=revision)
        async with aclosing(self._events(request)) as events:
            async for _, event in events:
                if event.type == kv_pb2.Event.PUT:
                    return event.kv
        return None

    async def _wait_deleted(self, key: bytes, revision: int) -> bool:
        """Return True when the key was deleted, or False if the queue must be read again."""
        request = watch_request(key, start_revision=revision, filters=[rpc.WatchCreateRequest.NOPUT])
        async with aclosing(self._events(request)) as events:
            async for _ in events:
                return True
        return False

    async def _events(self, request: rpc.WatchCreateRequest) -> AsyncGenerator[tuple[rpc.ResponseHeader, kv_pb2.Event]]:
        """Yield the events of a watch. They end if their history was compacted: then the queue must be read again."""
        watch = self._calls.watch(request)
        try:
            while (response := await watch.read()) is not None and not response.compact_revision:
                if response.canceled:
                    raise EtcdError(cancel_text(response), UNKNOWN)
                for event in response.events:
                    yield response.header, event
        finally:
            watch.close()
