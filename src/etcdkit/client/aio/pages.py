"""Reads a range of any size in pages, all at one revision."""

from collections.abc import AsyncIterator
from typing import Final

from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.durations import CallTimeout
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.space import Text
from etcdkit.client.values import KeyValue
from etcdkit.pb import rpc_pb2 as rpc

PAGE_KEYS: Final = 1_000


async def read_pages(
    client: AsyncStore,
    request: rpc.RangeRequest,
    *,
    page: int = PAGE_KEYS,
    limit: int | None = None,
    timeout: CallTimeout = USE_DEFAULT,
) -> AsyncIterator[rpc.RangeResponse]:
    """Yield the answers for up to `limit` keys. Only the order of keys has pages: no other can be continued."""
    has_pages = request.sort_target == rpc.RangeRequest.KEY and page > 0
    while True:
        request.limit = min(page, limit or page) if has_pages else limit or 0
        response = await client.call(method.KV_RANGE, request, timeout=timeout)
        yield response
        if limit is not None:
            limit -= len(response.kvs)
        if not response.more or limit == 0:
            return
        if request.sort_order == rpc.RangeRequest.DESCEND:
            request.range_end = response.kvs[-1].key
        else:
            request.key = response.kvs[-1].key + b"\0"
        request.revision = request.revision or response.header.revision


async def read_prefix(
    client: AsyncStore, prefix: Text, *, timeout: CallTimeout = USE_DEFAULT
) -> tuple[int, list[KeyValue]]:
    """Return the newest revision, and the keys as they were then."""
    revision = 0
    found: list[KeyValue] = []
    first, end = client.space.prefix(prefix)
    request = rpc.RangeRequest(key=first, range_end=end)
    async for response in read_pages(client, request, timeout=timeout):
        revision = revision or response.header.revision
        found += client.space.kvs(response.kvs)
    return revision, found
