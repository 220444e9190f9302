"""Reads a range of any size in pages, all at one revision."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Final

from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import USE_DEFAULT
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.client.aio.client import AsyncClient

PAGE_KEYS: Final = 1_000


async def read_pages(
    client: AsyncClient,
    request: rpc.RangeRequest,
    *,
    page: int = PAGE_KEYS,
    limit: int | None = None,
    timeout: float | None = USE_DEFAULT,
) -> AsyncIterator[rpc.RangeResponse]:
    """Yield the answers for up to `limit` keys. Only the order of keys has pages: no other can be continued."""
    has_pages = request.sort_target == rpc.RangeRequest.KEY and page > 0
    while True:
        request.limit = min(page, limit or page) if has_pages else limit or 0
        answer = await client.call(method.KV_RANGE, request, timeout=timeout)
        yield answer
        if limit is not None:
            limit -= len(answer.kvs)
        if not answer.more or limit == 0:
            return
        if request.sort_order == rpc.RangeRequest.DESCEND:
            request.range_end = answer.kvs[-1].key
        else:
            request.key = answer.kvs[-1].key + b"\0"
        request.revision = request.revision or answer.header.revision
