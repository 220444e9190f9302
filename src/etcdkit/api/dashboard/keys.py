"""One key: its value and its history; saving only if it has not changed meanwhile; deleting."""

import asyncio
from contextlib import aclosing
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import INT64_MAX, Fields, encode
from etcdkit.api.dashboard.values import describe_values
from etcdkit.base.errors import Compacted, EtcdError, NoSpace
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.client.aio.keys import read_parts
from etcdkit.client.keys.history import VersionReader
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import compare, delete_request, put_request, range_request, txn_request
from etcdkit.pb import kv_pb2

HISTORY_VERSIONS_MAX: Final = 20
HISTORY_BYTES_MAX: Final = 4 * 1024 * 1024
# One request looks for a deleted key at so many revisions, so many at a time.
SEARCHED_REVISIONS_MAX: Final = 500
SEARCHED_AT_ONCE: Final = 25


async def read_key(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the newest value of a key; `pair` is None if the key does not exist."""
    answer = await calls.call(method.KV_RANGE, range_request(fields.data("key")))
    return {"revision": answer.header.revision, "pair": await describe(answer.kvs[0]) if answer.kvs else None}


async def describe(pair: kv_pb2.KeyValue) -> dict[str, Any]:
    (value,) = await describe_values([pair.value])
    return {
        "key": encode(pair.key),
        **value,
        "version": pair.version,
        "created": pair.create_revision,
        "modified": pair.mod_revision,
        "lease": f"{pair.lease:x}" if pair.lease else "",
    }


async def read_history(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the versions of a key, the newest first, as far as they are neither compacted nor too many."""
    reader = VersionReader(fields.data("key"), fields.number("revision"))
    versions: list[dict[str, Any]] = []
    size = 0
    async with aclosing(read_parts(calls.call, reader)) as parts:
        async for (pair,) in parts:
            versions.append(await describe(pair))
            size += len(pair.value)
            if not reader.is_done and (len(versions) >= HISTORY_VERSIONS_MAX or size >= HISTORY_BYTES_MAX):
                return {"versions": versions, "end": "limit", "next": reader.next_revision}
    return {"versions": versions, "end": "compacted" if reader.end == "compacted" else "created", "next": 0}


async def find_last_revision(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return in `found` the last revision up to `revision` at which a key existed; or the `next` one to look at.

    Both are 0 if the history has no such revision. A watch would be faster, but it does not tell when it has seen all,
    and upstream loads the whole history into memory for it.
    """
    key, newest = fields.data("key"), fields.number("revision")

    async def count(revision: int) -> int | None:
        request = range_request(key, revision=revision, count_only=True)
        try:
            return (await calls.call(method.KV_RANGE, request)).count
        except EtcdError as error:
            if error.text != Compacted.text:
                raise
            return None

    following = max(newest - SEARCHED_REVISIONS_MAX, 0)
    for high in range(newest, following, -SEARCHED_AT_ONCE):
        revisions = range(high, max(high - SEARCHED_AT_ONCE, following), -1)
        for revision, found in zip(revisions, await asyncio.gather(*map(count, revisions)), strict=True):
            if found != 0:
                return {"found": revision if found else 0, "next": 0}
        await wait_for_turn("dashboard")
    return {"found": 0, "next": following}


async def save_key(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Write a value if the key is still as the page has seen it; `modified` 0: if it does not exist.

    Otherwise the present value is returned, for the page to merge. The key keeps its lease.
    """
    key, seen = fields.data("key"), fields.number("modified")
    request = txn_request(
        [compare("mod", key, "=", seen)],
        [put_request(key, fields.data("value"), ignore_lease=seen > 0)],
        [range_request(key)],
    )
    answer = await calls.call(method.KV_TXN, request)
    if answer.succeeded:
        return {"is_saved": True, "modified": answer.header.revision}
    found = answer.responses[0].response_range.kvs
    return {"is_saved": False, "pair": await describe(found[0]) if found else None}


async def count_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return how many keys begin with `prefix`, and at which revision."""
    answer = await calls.call(method.KV_RANGE, range_request(fields.data("prefix"), prefix=True, count_only=True))
    return {"count": answer.count, "revision": answer.header.revision}


async def delete_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Delete one key if it is still as the page has seen it, or all keys that begin with `prefix`.

    With the `revision` at which they were seen, none is deleted if one of them was created later. Their values may
    have changed.
    """
    prefix, key, counted = fields.data("prefix"), fields.data("key"), fields.number("revision")
    request = delete_request(prefix or key, prefix=bool(prefix))
    newer = range_request(request.key, range_end=request.range_end, keys_only=True, limit=1)
    if not prefix and (fields.number("modified") or not counted):
        guard = compare("mod", key, "=", fields.number("modified"))
        newer.min_mod_revision = min(fields.number("modified") + 1, INT64_MAX)
    elif counted:
        newer.min_create_revision = min(counted + 1, INT64_MAX)
        guard = compare("create", request.key, "<", newer.min_create_revision)
        guard.range_end = request.range_end
    else:
        return {"deleted": (await calls.call(method.KV_DELETE_RANGE, request)).deleted}
    try:
        answer = await calls.call(method.KV_TXN, txn_request([guard], [request]))
    except EtcdError as error:
        if error.text != NoSpace.text:
            raise
        # Above its quota, etcd 3.5.1 refuses every transaction. It refuses puts too, so none comes between these calls.
        has_newer = bool((await calls.call(method.KV_RANGE, newer)).kvs)
        return {"deleted": 0 if has_newer else (await calls.call(method.KV_DELETE_RANGE, request)).deleted}
    return {"deleted": answer.responses[0].response_delete_range.deleted if answer.succeeded else 0}
