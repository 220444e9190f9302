"""Small archives for tests: a history of keys, and the records beside it."""

import hashlib
from collections.abc import Mapping, Sequence
from pathlib import Path

from etcdkit.pb import kv_pb2
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema.revisions import encode_revision

Item = tuple[bytes, bytes]


def put(revision: int, key: bytes, value: bytes, *, created: int = 0, version: int = 1, lease: int = 0) -> Item:
    kv = kv_pb2.KeyValue(
        key=key, value=value, create_revision=created or revision, mod_revision=revision, version=version, lease=lease
    )
    return encode_revision(revision, 0), kv.SerializeToString()


def delete(revision: int, key: bytes) -> Item:
    return encode_revision(revision, 0, True), kv_pb2.KeyValue(key=key).SerializeToString()


def write_archive(path: Path, history: Sequence[Item], others: Mapping[bytes, Sequence[Item]] | None = None) -> Path:
    """Write an archive with its hash."""
    content = {b"key": history, **(others or {})}
    with open(path, "wb") as file:
        writer = BoltWriter(file)
        for name in sorted(content):
            writer.add_bucket(name, [list(content[name])] if content[name] else [])
        writer.finish()
    data = path.read_bytes()
    path.write_bytes(data + hashlib.sha256(data).digest())
    return path


def auth_bucket(auth_revision: int, is_enabled: bool = False) -> dict[bytes, list[Item]]:
    return {b"auth": [(b"authEnabled", bytes([is_enabled])), (b"authRevision", auth_revision.to_bytes(8))]}
