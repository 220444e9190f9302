"""Folders of keys: what is right below a prefix, and keys that contain a text. Nothing else is read.

    keys     /a/b/1  /a/b/2  ...  /a/c  /a/d/1
    list     /a/    ->   b/ (a folder)   c (a key)   d/ (a folder)

etcd has no folders. A folder is found by its first key, and the next read begins behind its last one; so a listing
costs one small read per folder, however many keys that contains.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.names import NameReader
from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

ENTRIES_MAX: Final = 1000
ENTRIES_DEFAULT: Final = 200
# The smallest and the largest read of a listing. It grows where keys lie side by side, and shrinks between folders.
READ_KEYS_MIN: Final = 2
READ_KEYS_MAX: Final = 256
# A search reads so many keys at a time.
SEARCH_KEYS: Final = 500
# Both answer after so long with what they have, and where to go on.
ANSWER_SECONDS: Final = 0.15


async def list_folder(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the folders and keys right below `prefix`; `next` is where the next part begins, if there is one.

    A part ends after ANSWER_SECONDS, too: Go's etcd needs longer for a read, the more keys follow.
    """
    prefix, delimiter = fields.data("prefix"), fields.data("delimiter") or b"/"
    limit = fields.number("limit", ENTRIES_DEFAULT, most=ENTRIES_MAX)
    start = fields.data("start") or prefix
    entries: list[dict[str, Any]] = []
    names = NameReader(calls, fields.text("name"))
    size = READ_KEYS_MIN
    until = time.monotonic() + ANSWER_SECONDS
    while len(entries) < limit and (not entries or time.monotonic() < until):
        answer = await names.read(start, prefix_end(prefix), size)
        known = len(entries)
        start = _take(answer, prefix, delimiter, limit, entries)
        is_at_end = start == ZERO_BYTE or not answer.kvs or start > answer.kvs[-1].key and not answer.more
        if is_at_end:
            return {"entries": entries, "next": ""}
        size = max(READ_KEYS_MIN, min(READ_KEYS_MAX, 2 * (len(entries) - known)))
    return {"entries": entries, "next": encode(start)}


def _take(
    answer: rpc.RangeResponse, prefix: bytes, delimiter: bytes, limit: int, entries: list[dict[str, Any]]
) -> bytes:
    """Add what a read has found to `entries`; return the key at which the next read begins."""
    keys = [pair.key for pair in answer.kvs]
    at = 0
    start = prefix
    while at < len(keys) and len(entries) < limit:
        key = keys[at]
        # A delimiter at the very beginning belongs to the name: `/` alone would be a folder without a name.
        cut = key.find(delimiter, len(prefix) + 1)
        if cut < 0:
            entries.append(_describe_key(answer.kvs[at]))
            start = key + ZERO_BYTE
            at += 1
        else:
            folder = key[: cut + len(delimiter)]
            entries.append({"folder": encode(folder)})
            start = prefix_end(folder)
            at = bisect_left(keys, start, at)
    return start


def _describe_key(pair: kv_pb2.KeyValue) -> dict[str, Any]:
    return {"key": encode(pair.key), "modified": pair.mod_revision, "lease": f"{pair.lease:x}" if pair.lease else ""}


async def search_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return keys below `prefix` that contain `text`, in any case; `next` is where to go on, if keys are left."""
    prefix, text = fields.data("prefix"), fields.data("text").lower()
    limit = fields.number("limit", ENTRIES_DEFAULT, most=ENTRIES_MAX)
    start = fields.data("start") or prefix
    entries: list[dict[str, Any]] = []
    names = NameReader(calls, fields.text("name"))
    seen = 0
    until = time.monotonic() + ANSWER_SECONDS
    while True:
        answer = await names.read(start, prefix_end(prefix), SEARCH_KEYS)
        for pair in answer.kvs:
            seen += 1
            if text in pair.key.lower():
                entries.append(_describe_key(pair))
                if len(entries) == limit:
                    return {"entries": entries, "seen": seen, "next": encode(pair.key + ZERO_BYTE)}
        if not answer.more or not answer.kvs:
            return {"entries": entries, "seen": seen, "next": ""}
        start = answer.kvs[-1].key + ZERO_BYTE
        if time.monotonic() > until:
            return {"entries": entries, "seen": seen, "next": encode(start)}
