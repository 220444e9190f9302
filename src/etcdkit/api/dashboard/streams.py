"""Answers that come piece by piece: changes as they happen, the keys of an export, a snapshot."""

import json
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.members import find_answering_member
from etcdkit.api.dashboard.values import WatchedValues
from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.keys import read_parts
from etcdkit.client.core.failure import find_class, status_text
from etcdkit.client.core.watch_cancel import cancel_text
from etcdkit.client.keys.export_file import ExportWriter
from etcdkit.client.keys.prefix import ValueReader
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import watch_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc


async def watch_keys(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes]:
    """Yield the changes below `prefix`, from `revision` on (0: from now on), as lines of JSON.

    The first line has the revision at which the watch began, so that the page can continue there after an interruption.
    If `revision` is compacted, the line before the error has the `oldest` revision that can be watched.
    A line with `is_progress` says that all changes up to its revision were sent.
    """
    create = watch_request(fields.data("prefix"), prefix=True, start_revision=fields.number("revision"))
    create.progress_notify = True
    request = rpc.WatchRequest(create_request=create)
    watched = WatchedValues()
    async with aclosing(calls.stream(method.WATCH_PATH, request)) as messages:
        async for message in messages:
            response = rpc.WatchResponse.FromString(message)
            if response.compact_revision:
                yield json_line(
                    {"revision": response.header.revision, "changes": [], "oldest": response.compact_revision}
                )
            if response.canceled:
                raise _find_error(cancel_text(response))
            values = await watched.describe([event.kv.value for event in response.events])
            changes = [_describe_event(event) | value for event, value in zip(response.events, values, strict=True)]
            progress = {} if changes or response.created else {"is_progress": True}
            yield json_line({"revision": response.header.revision, "changes": changes, **progress})


def _find_error(reason: str) -> EtcdError:
    """Return the error for which a watch was cancelled: its code tells the page whether to try again."""
    text = status_text(reason)
    return (find_class(text) or EtcdError)(text)


def _describe_event(event: kv_pb2.Event) -> dict[str, Any]:
    pair = event.kv
    kind = "deleted" if event.type == kv_pb2.Event.DELETE else "created" if pair.version == 1 else "changed"
    return {"kind": kind, "key": encode(pair.key), "revision": pair.mod_revision}


async def export_keys(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes]:
    """Yield all keys below `prefix` as they are at one moment, one line of JSON each."""
    writer = ExportWriter()
    try:
        async with aclosing(read_parts(calls.call, ValueReader(fields.data("prefix")))) as pages:
            async for page in pages:
                yield writer.add(page)
    except EtcdError:
        if line_end := writer.break_off():
            yield line_end
        raise
    yield writer.finish()


async def download_snapshot(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes]:
    """Yield the database of one member: a file for `etcdutl snapshot restore`."""
    member = await find_answering_member(calls, fields)
    async with aclosing(calls.stream(method.SNAPSHOT_PATH, rpc.SnapshotRequest(), member)) as messages:
        async for message in messages:
            yield rpc.SnapshotResponse.FromString(message).blob


def json_line(fields: dict[str, Any]) -> bytes:
    return json.dumps(fields, separators=(",", ":")).encode() + b"\n"
