"""The keys of an archive at one of its revisions.

An archive holds a history, not a table: the newest change of each key up to a revision counts. Only what is asked for
is kept in memory; of values it is a digest, so that archives larger than the memory can be compared.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from hashlib import blake2b
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.admin.archive.verify import compact_revision_of, decode_change
from etcdkit.admin.errors import AdminError
from etcdkit.pb import kv_pb2
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone

DIGEST_BYTES: Final = 16


class NoSuchRevision(AdminError):
    """The archive does not have the revision; `str()` says which ones it has."""


class ArchivedKey(NamedTuple):
    """A key as it was at a revision."""

    mod_revision: int
    version: int
    lease: int
    value_bytes: int
    digest: bytes


class Contents:
    """An archive at one revision; 0 is its last one. Raise NoSuchRevision, ArchiveDamaged or StorageError."""

    def __init__(self, path: Path, revision: int = 0) -> None:
        self._path = path
        self._revision = revision
        if revision:
            self._check_revision()

    def entries(self, prefix: bytes = b"") -> dict[bytes, ArchivedKey]:
        """Return all keys that begin with `prefix`, sorted."""
        found: dict[bytes, ArchivedKey] = {}
        for is_deletion, kv in self._changes():
            if not kv.key.startswith(prefix):
                continue
            if is_deletion:
                found.pop(kv.key, None)
            else:
                digest = blake2b(kv.value, digest_size=DIGEST_BYTES).digest()
                found[kv.key] = ArchivedKey(kv.mod_revision, kv.version, kv.lease, len(kv.value), digest)
        return dict(sorted(found.items()))

    def values(self, keys: Container[bytes]) -> dict[bytes, bytes]:
        """Return the values of some keys; keys that do not exist are left out."""
        found: dict[bytes, bytes] = {}
        for is_deletion, kv in self._changes():
            if kv.key not in keys:
                continue
            if is_deletion:
                found.pop(kv.key, None)
            else:
                found[kv.key] = kv.value
        return found

    def _changes(self) -> Iterator[tuple[bool, kv_pb2.KeyValue]]:
        with BoltReader(self._path) as reader:
            for items in reader.iterate(buckets.NAMES[buckets.KEY]):
                for name, value in items:
                    if self._revision and decode_revision(name)[0] > self._revision:
                        return
                    if value:
                        yield is_tombstone(name), decode_change(name, value)

    def _check_revision(self) -> None:
        with BoltReader(self._path) as reader:
            known = {key: value for items in reader.iterate(buckets.NAMES[buckets.META]) for key, value in items}
            first = last = compact_revision_of(known)
            for items in reader.iterate(buckets.NAMES[buckets.KEY]):
                last = max(last, decode_revision(items[-1][0])[0])
        if not first <= self._revision <= last:
            raise NoSuchRevision(f"it has the revisions {first} to {last}, and not {self._revision}")
