"""Answers that come piece by piece: changes as they happen, the keys of an export, a snapshot."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any, Final

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.keys import describe
from etcdkit.api.dashboard.members import find_member
from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import find_class, status_text
from etcdkit.client.core.watch_cancel import cancel_text
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import ZERO_BYTE, prefix_end, range_request, watch_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

EXPORT_NAMES: Final = 10_000
EXPORT_KEYS: Final = 200
# The page shows the beginning of a changed value; the whole one is read when it is opened.
SHOWN_BYTES_MAX: Final = 4 * 1024


async def watch_keys(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes, None]:
    """Yield the changes below `prefix`, from `revision` on (0: from now on), as lines of JSON.

    The first line has the revision at which the watch began, so that the page can continue there after an interruption.
    """
    create = watch_request(fields.data("prefix"), prefix=True, start_revision=fields.number("revision"))
    request = rpc.WatchRequest(create_request=create)
    async with aclosing(calls.stream(method.WATCH_PATH, request)) as messages:
        async for message in messages:
            response = rpc.WatchResponse.FromString(message)
            if response.canceled:
                raise _find_error(cancel_text(response))
            changes = [_describe_event(event) for event in response.events]
            yield json_line({"revision": response.header.revision, "changes": changes})


def _find_error(reason: str) -> EtcdError:
    """Return the error for which a watch was cancelled: its code tells the page whether to try again."""
    text = status_text(reason)
    return (find_class(text) or EtcdError)(text)


def _describe_event(event: kv_pb2.Event) -> dict[str, Any]:
    pair = event.kv
    kind = "deleted" if event.type == kv_pb2.Event.DELETE else "created" if pair.version == 1 else "changed"
    value = encode(pair.value[:SHOWN_BYTES_MAX])
    return {"kind": kind, "key": encode(pair.key), "revision": pair.mod_revision, "value": value}


async def export_keys(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes, None]:
    """Yield all keys below `prefix` as they are at one moment, one line of JSON each. `import_keys` takes them back.

    A read at an older revision looks at all keys up to its end. So the names are read first, at the newest revision,
    and divide the range into small ones. Keys that come or go meanwhile lie in one of these, too.
    """
    prefix = fields.data("prefix")
    start, end, revision = prefix or ZERO_BYTE, prefix_end(prefix), 0
    while True:
        request = range_request(start, range_end=end, limit=EXPORT_NAMES, keys_only=True)
        names = await calls.call(method.KV_RANGE, request)
        revision = revision or names.header.revision
        borders = [pair.key for pair in names.kvs[EXPORT_KEYS::EXPORT_KEYS]]
        if names.more:
            borders.append(names.kvs[-1].key + ZERO_BYTE)
        for border in borders if names.more else [*borders, end]:
            part = await calls.call(method.KV_RANGE, range_request(start, range_end=border, revision=revision))
            yield b"".join(json_line(describe(pair)) for pair in part.kvs)
            start = border
        if not names.more:
            return


async def download_snapshot(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes, None]:
    """Yield the database of one member: a file for `etcdutl snapshot restore`."""
    member = await find_member(calls, fields)
    async with aclosing(calls.stream(method.SNAPSHOT_PATH, rpc.SnapshotRequest(), member)) as messages:
        async for message in messages:
            yield rpc.SnapshotResponse.FromString(message).blob


def json_line(fields: dict[str, Any]) -> bytes:
    return json.dumps(fields, separators=(",", ":")).encode() + b"\n"
