"""The KV service of the gRPC proxy: answers some reads from the cache, and removes changed keys from it.

A request is encoded again, as by upstream's proxy, so that a member reads it as the cache does. Some clients send an
empty `range_end`, which older upstream members take for "all later keys".
"""

import asyncio
from contextlib import nullcontext
from itertools import chain
from typing import Final

from google.protobuf.message import DecodeError, Message

from etcdkit.base.errors import INTERNAL, EtcdError
from etcdkit.base.loop.tasks import run_in_turns
from etcdkit.client.rpc.request import ZERO_BYTE, is_read_only
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.forwarding import Forwarding
from etcdkit.proxy.grpc.members import token_of
from etcdkit.proxy.grpc.namespace import Namespace
from etcdkit.proxy.grpc.range_cache import RangeCache
from etcdkit.transport.grpc.call import Call

# A transaction with more operations empties the cache. Members take 128 in each branch by default.
INSPECTED_OPS_MAX: Final = 256


def parse[MessageT: Message](kind: type[MessageT], message: bytes) -> MessageT:
    """Return the parsed message. Raise EtcdError with a member's text."""
    try:
        return kind.FromString(message)
    except DecodeError as error:
        raise EtcdError(f"grpc: error unmarshalling request: {error}", INTERNAL) from None


class KvProxy:
    """Functions for `Forwarding.answering`."""

    def __init__(self, forwarding: Forwarding, namespace: Namespace, cache: RangeCache) -> None:
        self._forwarding = forwarding
        self._namespace = namespace
        self._cache = cache
        self._nested = asyncio.Lock()  # one at a time: each level holds a copy of all levels below it

    async def range(self, call: Call) -> bytes:
        request = parse(rpc.RangeRequest, call.message)
        is_serializable, request.serializable = request.serializable, True
        name = token_of(call), request.SerializeToString()
        if is_serializable and (cached := self._cache.find(name)) is not None:
            return cached
        request.serializable = is_serializable
        read = self._cache.begin(name, request.key, request.range_end)
        answer: bytes | None = None
        try:
            self._namespace.add_to_range(request)
            answer = await self._ask(call, request, rpc.RangeResponse, is_repeatable=True)
            return answer
        finally:
            self._cache.finish(read, answer)

    async def put(self, call: Call) -> bytes:
        request = parse(rpc.PutRequest, call.message)
        key = request.key
        try:
            self._namespace.add_to_put(request)
            return await self._ask(call, request, rpc.PutResponse)
        finally:  # Whatever the result is, the write may have been executed.
            self._cache.invalidate(key)

    async def delete_range(self, call: Call) -> bytes:
        request = parse(rpc.DeleteRangeRequest, call.message)
        key, end = request.key, request.range_end
        try:
            self._namespace.add_to_range(request)
            return await self._ask(call, request, rpc.DeleteRangeResponse)
        finally:
            self._cache.invalidate(key, end)

    async def txn(self, call: Call) -> bytes:
        request = parse(rpc.TxnRequest, call.message)
        changed = _changed_ranges(request)
        try:
            async with self._nested if _may_be_nested(request) else nullcontext():
                await run_in_turns(self._namespace.add_to_txn_steps(request))
            return await self._ask(call, request, rpc.TxnResponse, is_repeatable=not changed and is_read_only(request))
        finally:
            for key, end in changed:
                self._cache.invalidate(key, end)

    async def compact(self, call: Call) -> bytes:
        try:
            return await self._forwarding.ask(call, call.message, is_repeatable=False)
        finally:
            self._cache.clear()

    async def _ask(
        self,
        call: Call,
        request: Message,
        kind: type[rpc.RangeResponse | rpc.PutResponse | rpc.DeleteRangeResponse | rpc.TxnResponse],
        *,
        is_repeatable: bool = False,
    ) -> bytes:
        message = await self._forwarding.ask(call, request.SerializeToString(), is_repeatable=is_repeatable)
        if not self._namespace.prefix:
            return message
        answer = kind.FromString(message)
        self._namespace.take_from(answer)
        return answer.SerializeToString()


def _may_be_nested(request: rpc.TxnRequest) -> bool:
    if len(request.success) + len(request.failure) > INSPECTED_OPS_MAX:
        return True
    return any(operation.HasField("request_txn") for operation in chain(request.success, request.failure))


def _changed_ranges(request: rpc.TxnRequest) -> list[tuple[bytes, bytes]]:
    """Return the keys and ranges that either branch would change; all keys if there are many operations."""
    changed: list[tuple[bytes, bytes]] = []
    pending, count = [request], 0
    while pending:
        level = pending.pop()
        count += len(level.success) + len(level.failure)
        if count > INSPECTED_OPS_MAX:
            return [(b"", ZERO_BYTE)]
        for operation in (*level.success, *level.failure):
            kind = operation.WhichOneof("request")
            if kind == "request_put":
                changed.append((operation.request_put.key, b""))
            elif kind == "request_delete_range":
                changed.append((operation.request_delete_range.key, operation.request_delete_range.range_end))
            elif kind == "request_txn":
                pending.append(parse(rpc.TxnRequest, operation.request_txn))
    return changed
