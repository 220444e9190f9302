"""The places of a lock, a semaphore or an election: keys `name/<lease in hex>`, in the order of their creation.

The layout is that of `rpc.queue` and of Go's clients. Unlike them, it does not count other keys below `name/`.
"""

import re
from collections.abc import AsyncGenerator
from contextlib import closing, suppress
from copy import copy
from typing import Final

from etcdkit.base.errors import Compacted, FutureRev, LeaseNotFound
from etcdkit.client.aio.hold import AsyncHold, attempt_seconds
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.aio.waiting import AsyncWait
from etcdkit.client.errors import LeaseLost
from etcdkit.client.rpc.request import compare, put_request, range_request, txn_request, watch_request
from etcdkit.client.values import KeyValue
from etcdkit.client.writes import IDEMPOTENT_TXN
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

# Each further page, which only other keys make necessary, is larger by the factor, up to the limit.
PAGE_GROWTH: Final = 8
PAGE_KEYS_MAX: Final = 1_000
# A lease id that a member has chosen: etcdkit's has 53 bits, and upstream's up to 63.
_GRANTED_ID: Final = re.compile(rb"1[0-9a-f]{13}|[0-9a-f]{15,16}")


def is_place(prefix: bytes, kv: KeyValue | kv_pb2.KeyValue) -> bool:
    """A place that was overwritten without its lease still counts: its holder believes that it holds it."""
    name = kv.key[len(prefix) :]
    return (kv.lease != 0 and name == b"%x" % kv.lease) or (kv.version > 1 and _GRANTED_ID.fullmatch(name) is not None)


async def read_places(
    wait: AsyncWait, prefix: bytes, count: int, own: tuple[bytes, int] | None = None
) -> tuple[rpc.ResponseHeader, list[kv_pb2.KeyValue]]:
    """Return the first `count` places; with `own` key and revision, those right before it. The header is the oldest.

    Raise LeaseLost if the own place is gone.
    """
    order = rpc.RangeRequest.DESCEND if own else rpc.RangeRequest.ASCEND
    request = range_request(prefix, prefix=True, limit=count, sort_order=order, sort_target=rpc.RangeRequest.CREATE)
    request.max_create_revision = own[1] - 1 if own else 0
    headers, places = [], []
    while True:
        header, page = await _read_page(wait, request, own)
        headers.append(header)
        places += [kv for kv in page.kvs if is_place(prefix, kv)]
        if len(places) >= count or len(page.kvs) < request.limit:
            return headers[0], places[:count]
        if own:
            request.max_create_revision = page.kvs[-1].create_revision - 1
        else:
            request.min_create_revision = page.kvs[-1].create_revision + 1
        request.limit = min(request.limit * PAGE_GROWTH, PAGE_KEYS_MAX)
        # Each sorted page costs the member a pass over all keys. Pages in the order of the keys cost one together.
        if request.limit == PAGE_KEYS_MAX:
            with suppress(Compacted, FutureRev):  # a sorted page comes next, so compactions cannot stop the search
                header, found = await _read_all_places(wait, prefix, own)
                if own:
                    found = [kv for kv in reversed(found) if kv.create_revision < own[1]]
                return header, found[:count]


async def read_holders(client: AsyncStore, prefix: bytes, limit: int) -> list[KeyValue]:
    _, places = await read_places(AsyncWait(client), prefix, limit)
    return [client.space.kv(place) for place in places]


async def _read_all_places(
    wait: AsyncWait, prefix: bytes, own: tuple[bytes, int] | None
) -> tuple[rpc.ResponseHeader, list[kv_pb2.KeyValue]]:
    """Return the places at the header's revision, in the order of their creation."""
    request = range_request(prefix, prefix=True, limit=PAGE_KEYS_MAX)
    header, page = await _read_page(wait, request, own)
    request.revision = header.revision
    places = []
    while True:
        # A message of a page would keep the whole page in memory.
        places += [copy(kv) for kv in page.kvs if is_place(prefix, kv)]
        if not page.more:
            return header, sorted(places, key=lambda kv: kv.create_revision)
        request.key = page.kvs[-1].key + b"\0"
        _, page = await _read_page(wait, request, own)


async def _read_page(
    wait: AsyncWait, request: rpc.RangeRequest, own: tuple[bytes, int] | None
) -> tuple[rpc.ResponseHeader, rpc.RangeResponse]:
    """Raise LeaseLost if the own place is gone."""
    checks = [range_request(own[0], keys_only=True)] if own else []
    header, (page, *checked) = await wait.read(request, *checks)
    if own and [kv.create_revision for kv in checked[0].kvs] != [own[1]]:
        raise LeaseLost
    return header, page


class AsyncPlace(AsyncHold):
    """One of the first `limit` places."""

    def __init__(self, client: AsyncStore, name: bytes, ttl: int, limit: int = 1, value: bytes = b"") -> None:
        super().__init__(client, ttl, value)
        self._prefix = name + b"/"
        self._limit = limit

    async def _is_displaced(self) -> bool:
        wait = AsyncWait(self._keeper.client, attempt_seconds(self._lease.ttl))
        _, ahead = await read_places(wait, self._prefix, self._limit, (self._key, self._revision))
        return len(ahead) >= self._limit

    async def _take(self, wait: AsyncWait) -> tuple[bytes, int]:
        key = self._prefix + b"%x" % self._lease.id
        entry = put_request(key, self._value, lease=self._lease.id)
        count = range_request(self._prefix, prefix=True, count_only=True)
        request = txn_request([compare("create", key, "=", 0)], [entry, count], [range_request(key)])
        try:
            answer = await wait.scope.call(IDEMPOTENT_TXN, request, timeout=wait.request_seconds())
        except LeaseNotFound:  # it has ended during an outage, or the cluster was restored
            raise LeaseLost from None
        revision = answer.header.revision
        if not answer.succeeded:
            revision = answer.responses[0].response_range.kvs[0].create_revision
        elif answer.responses[1].response_range.count <= self._limit:  # with the own key: too few are ahead
            return key, revision
        while True:
            header, ahead = await read_places(wait, self._prefix, self._limit, (key, revision))
            if len(ahead) < self._limit:
                return key, revision
            # At a lock, each release wakes only the next waiter.
            watched = ahead[0].key if self._limit == 1 else self._prefix
            wait.watch(watch_request(watched, prefix=self._limit > 1, filters=[rpc.WatchCreateRequest.NOPUT]), header)
            await wait.next_change()


async def follow_first(client: AsyncStore, prefix: bytes) -> AsyncGenerator[KeyValue | None]:
    """Yield the first place, or None, and again after each change. The same may come twice in a row."""
    shown_prefix = prefix[len(client.space.namespace) :]
    with closing(AsyncWait(client)) as wait:
        while True:
            header, places = await read_places(wait, prefix, 1)
            first = client.space.kv(places[0]) if places else None
            yield first
            wait.watch(watch_request(prefix, prefix=True), header)
            while (event := await wait.next_change()) is not None:
                if event.kv.key == first.key if first else is_place(shown_prefix, event.kv):
                    if event.is_delete:
                        break
                    yield (first := event.kv)
