"""One key: its value and its history; saving only if it has not changed meanwhile; deleting."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import compare, delete_request, put_request, range_request, txn_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

HISTORY_VERSIONS_MAX: Final = 20
HISTORY_BYTES_MAX: Final = 4 * 1024 * 1024
# etcd's default for the operations of a transaction is 128.
IMPORT_KEYS_MAX: Final = 100


async def read_key(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the newest value of a key; `pair` is None if the key does not exist."""
    answer = await calls.call(method.KV_RANGE, range_request(fields.data("key")))
    return {"revision": answer.header.revision, "pair": describe(answer.kvs[0]) if answer.kvs else None}


def describe(pair: kv_pb2.KeyValue) -> dict[str, Any]:
    return {
        "key": encode(pair.key),
        "value": encode(pair.value),
        "version": pair.version,
        "created": pair.create_revision,
        "modified": pair.mod_revision,
        "lease": f"{pair.lease:x}" if pair.lease else "",
    }


async def read_history(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the versions of a key, the newest first, as far as they are neither compacted nor too many.

    A version is read at the revision before the next one. History begins anew when a key was deleted.
    """
    key = fields.data("key")
    revision = fields.number("revision")  # 0: the newest
    versions: list[dict[str, Any]] = []
    size = 0
    end = "limit"
    while len(versions) < HISTORY_VERSIONS_MAX and size < HISTORY_BYTES_MAX:
        try:
            answer = await calls.call(method.KV_RANGE, range_request(key, revision=revision))
        except EtcdError as error:
            if error.text != Compacted.text:
                raise
            end = "compacted"
            break
        if not answer.kvs:
            end = "created"
            break
        pair = answer.kvs[0]
        versions.append(describe(pair))
        size += len(pair.value)
        revision = pair.mod_revision - 1
        if pair.version == 1 or revision == 0:
            end = "created"
            break
    return {"versions": versions, "end": end, "next": revision if end == "limit" else 0}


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
    return {"is_saved": False, "pair": describe(found[0]) if found else None}


async def count_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return how many keys begin with `prefix`."""
    request = range_request(fields.data("prefix"), prefix=True, count_only=True)
    return {"count": (await calls.call(method.KV_RANGE, request)).count}


async def delete_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Delete one key if it is still as the page has seen it, or all keys that begin with `prefix`."""
    prefix = fields.data("prefix")
    if prefix:
        deleted = await calls.call(method.KV_DELETE_RANGE, delete_request(prefix, prefix=True))
        return {"deleted": deleted.deleted}
    key = fields.data("key")
    request = txn_request([compare("mod", key, "=", fields.number("modified"))], [delete_request(key)])
    answer = await calls.call(method.KV_TXN, request)
    return {"deleted": answer.responses[0].response_delete_range.deleted if answer.succeeded else 0}


async def import_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Write up to IMPORT_KEYS_MAX keys in one transaction; without `overwrite`, only those that do not exist."""
    writes = _plan_import(fields)
    answer = await calls.call(method.KV_TXN, txn_request(success=writes))
    if fields.flag("overwrite"):
        return {"written": len(writes)}
    return {"written": sum(rpc.TxnResponse.FromString(each.response_txn).succeeded for each in answer.responses)}


async def check_import(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Raise what `import_keys` would raise, and write nothing.

    etcd checks the size and the permissions of both branches of a transaction. One without conditions never fails.
    """
    await calls.call(method.KV_TXN, txn_request(failure=_plan_import(fields)))
    if not fields.flag("overwrite"):
        # Go's etcd 3.5.1 checks no permissions inside nested transactions, and the import must not get past the roles.
        puts = [put_request(pair.data("key"), b"") for pair in fields.items("pairs", most=IMPORT_KEYS_MAX)]
        await calls.call(method.KV_TXN, txn_request(failure=puts))
    return {}


def _plan_import(fields: Fields) -> Sequence[rpc.PutRequest | rpc.TxnRequest]:
    pairs = fields.items("pairs", most=IMPORT_KEYS_MAX)
    if fields.flag("overwrite"):
        return [_put(pair) for pair in pairs]
    # Each key has a condition of its own, so each is a transaction inside the one that the cluster executes at once.
    return [txn_request([compare("version", pair.data("key"), "=", 0)], [_put(pair)]) for pair in pairs]


def _put(pair: Fields) -> rpc.PutRequest:
    return put_request(pair.data("key"), pair.data("value"))
