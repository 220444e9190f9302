"""Reads the data for `snapshot status` from a file: a hash over its content, revision, number of keys, size."""

from __future__ import annotations

import os
import stat
from typing import Final

import google_crc32c
from google.protobuf.message import DecodeError

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.go_text import quote
from etcdkit.cli.common.printer.base import SnapshotStatus
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.storage.bolt.pages import PAGE_BYTES_MIN, BoltError, decode_meta
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets, meta

# The bucket of all revisions; each of its keys begins with the revision.
KEY_BUCKET: Final = b"key"
REVISION_BYTES: Final = 8
# The key of a deletion: main revision, '_', sub revision, 't'.
TOMBSTONE_BYTES: Final = 2 * REVISION_BYTES + 2


class SnapshotFileError(Exception):
    """The file is missing or not a database; the text is etcdctl's."""


def snapshot_status(path: str, behavior: Behavior = V3_5) -> SnapshotStatus:
    """Return the status of a snapshot file; reads all of it."""
    try:
        is_directory = stat.S_ISDIR(os.stat(path).st_mode)
    except OSError as error:
        raise SnapshotFileError(f"stat {path}: {(error.strerror or '').lower()}") from None
    if is_directory:
        raise SnapshotFileError(f"open {path}: is a directory")
    try:
        with BoltReader(path) as reader:
            return _read(reader, behavior)
    except BoltError:
        text = "file size too small" if _is_begun(path) else "invalid database"
        raise SnapshotFileError(text) from None


def _is_begun(path: str) -> bool:
    """Return whether a file has a valid first page, but ends before the second one is complete."""
    with open(path, "rb") as file:
        page = decode_meta(file.read(PAGE_BYTES_MIN))
        size = os.fstat(file.fileno()).st_size
        return page is not None and page.page_bytes <= size < 2 * page.page_bytes


def _read(reader: BoltReader, behavior: Behavior) -> SnapshotStatus:
    crc = 0
    records = 0
    live_keys: set[bytes] = set()
    version = b""
    revision = 0
    for name in reader.bucket_names():
        crc = google_crc32c.extend(crc, name)
        for items in reader.iterate(name):
            crc = google_crc32c.extend(crc, b"".join([part for item in items for part in item]))
            records += len(items)
            if name == KEY_BUCKET and items:
                revision = int.from_bytes(items[-1][0][:REVISION_BYTES], "big")
                if behavior.counts_live_keys:
                    _update_live_keys(live_keys, items)
            elif name == buckets.NAMES[buckets.META]:
                version = dict(items).get(meta.STORAGE_VERSION, version)
    size = reader.meta.high_water * reader.meta.page_bytes
    total_keys = len(live_keys) if behavior.counts_live_keys else records
    return SnapshotStatus(
        hash_=crc, revision=revision, total_keys=total_keys, total_bytes=size, version=os.fsdecode(version)
    )


def _update_live_keys(live_keys: set[bytes], records: list[tuple[bytes, bytes]]) -> None:
    for revision, stored in records:
        try:
            key = KeyValue.FromString(stored).key
        except DecodeError:
            raise SnapshotFileError(f"cannot unmarshal value, key: {quote(revision)}") from None
        if len(revision) == TOMBSTONE_BYTES:
            live_keys.discard(key)
        else:
            live_keys.add(key)
