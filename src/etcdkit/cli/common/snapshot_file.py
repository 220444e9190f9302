"""Reads the data for `snapshot status` from a file: a hash over its content, revision, number of keys, size."""

__lazy_modules__ = ["etcdkit.server.datadir.inspect", "etcdkit.server.datadir.offline"]

import os
from importlib.util import find_spec
from pathlib import Path

import google_crc32c
from google.protobuf.message import DecodeError

from etcdkit.admin.errors import AdminError
from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.go.text import quote, to_text
from etcdkit.cli.common.printer.base import SnapshotStatus
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.server.datadir.inspect import DatabaseReader
from etcdkit.server.datadir.offline import open_file
from etcdkit.storage.bolt.pages import PAGE_BYTES_MIN, BoltError, decode_meta
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import is_tombstone


def snapshot_status(path: str, behavior: Behavior = V3_5) -> SnapshotStatus:
    """Return the status of a snapshot file; reads all of it. Raise AdminError, with etcdctl's text."""
    if os.path.isdir(path):
        raise AdminError(f"open {path}: is a directory")
    try:
        with _open(Path(path)) as reader:
            return _read(reader, behavior)
    except BoltError:
        raise AdminError("file size too small" if _is_begun(path) else "invalid database") from None


def _open(path: Path) -> DatabaseReader:
    """An installation without the server's libraries reads only bbolt files."""
    try:
        return BoltReader(path)
    except BoltError:
        if find_spec("lmdb") is None:
            raise
    return open_file(path)


def _is_begun(path: str) -> bool:
    """Return whether a file has a valid first page, but ends before the second one is complete."""
    with open(path, "rb") as file:
        page = decode_meta(file.read(PAGE_BYTES_MIN))
        size = os.fstat(file.fileno()).st_size
        return page is not None and page.page_bytes <= size < 2 * page.page_bytes


def _read(reader: DatabaseReader, behavior: Behavior) -> SnapshotStatus:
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
            if name == buckets.NAMES[buckets.KEY] and items:
                revision = int.from_bytes(items[-1][0][:8], "big")  # Each key begins with the revision.
                if behavior.counts_live_keys:
                    _update_live_keys(live_keys, items)
            elif name == buckets.NAMES[buckets.META]:
                version = dict(items).get(meta.STORAGE_VERSION, version)
    size = reader.size_bytes()
    total_keys = len(live_keys) if behavior.counts_live_keys else records
    return SnapshotStatus(
        hash_=crc, revision=revision, total_keys=total_keys, total_bytes=size, version=to_text(version)
    )


def _update_live_keys(live_keys: set[bytes], records: list[tuple[bytes, bytes]]) -> None:
    for revision, stored in records:
        try:
            key = KeyValue.FromString(stored).key
        except DecodeError:
            raise AdminError(f"cannot unmarshal value, key: {quote(revision)}") from None
        if is_tombstone(revision):
            live_keys.discard(key)
        else:
            live_keys.add(key)
