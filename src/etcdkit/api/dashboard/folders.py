"""Folders of keys: what is right below a prefix, and keys that contain a text. Nothing else is read."""

import time
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.matching import SearchText
from etcdkit.api.dashboard.names import NameReader
from etcdkit.client.keys.folders import FolderReader, ListedName
from etcdkit.client.keys.ranges import is_before
from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end
from etcdkit.pb import kv_pb2

ENTRIES_MAX: Final = 1000
ENTRIES_DEFAULT: Final = 200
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
    reader = FolderReader(prefix, delimiter, start=fields.data("start"))
    found: list[ListedName] = []
    names = NameReader(calls, fields.text("name"))
    until = time.monotonic() + ANSWER_SECONDS
    while not reader.is_done and len(found) < limit and (not found or time.monotonic() < until):
        request = reader.request()
        found += reader.take(await names.read(request.key, request.range_end, request.limit))
    entries = [{"folder": encode(each.name)} if each.is_folder else _describe_key(each.first) for each in found[:limit]]
    if len(found) > limit:
        return {"entries": entries, "next": encode(found[limit - 1].following)}
    return {"entries": entries, "next": "" if reader.is_done else encode(reader.start)}


def _describe_key(pair: kv_pb2.KeyValue) -> dict[str, Any]:
    return {"key": encode(pair.key), "modified": pair.mod_revision, "lease": f"{pair.lease:x}" if pair.lease else ""}


async def search_keys(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return keys below `prefix` that contain `text` in any case, or have it `at_start`.

    `next` is where to go on, if keys are left.
    """
    prefix, text = fields.data("prefix"), SearchText(fields.data("text"), at_start=fields.flag("at_start"))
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
            if text.is_in(pair.key):
                entries.append(_describe_key(pair))
                if len(entries) == limit:
                    return {"entries": entries, "seen": seen, "next": encode(pair.key + ZERO_BYTE)}
        start = text.skip_after(answer.kvs[-1].key) if answer.more and answer.kvs else ZERO_BYTE
        if not is_before(start, prefix_end(prefix)):
            return {"entries": entries, "seen": seen, "next": ""}
        if time.monotonic() > until:
            return {"entries": entries, "seen": seen, "next": encode(start)}
