"""The keys of an archive at one of its revisions.

An archive holds a history, not a table: the newest change of each key up to a revision counts. Only what is asked for
is kept in memory; of values it is a digest, so that archives larger than the memory can be compared.
"""

from collections.abc import Callable, Container
from hashlib import blake2b
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.admin.archive.folder import read_bucket
from etcdkit.admin.archive.verify import compact_revision_of, read_changes, read_meta
from etcdkit.admin.errors import AdminError
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import decode_revision

DIGEST_BYTES: Final = 16


class ArchivedKey(NamedTuple):
    """A key as it was at a revision."""

    mod_revision: int
    version: int
    lease: int
    value_bytes: int
    digest: bytes


class Contents:
    """An archive at one revision; 0 is its last one. Raise AdminError or StorageError."""

    def __init__(self, path: Path, revision: int = 0) -> None:
        self._path = path
        self._revision = revision
        if revision:
            self._check_revision()

    def entries(self, prefix: bytes = b"") -> dict[bytes, ArchivedKey]:
        """Return all keys that begin with `prefix`, sorted."""
        return dict(sorted(self._collect(lambda key: key.startswith(prefix), _describe).items()))

    def values(self, keys: Container[bytes]) -> dict[bytes, bytes]:
        """Return the values of some keys; keys that do not exist are left out."""
        return self._collect(lambda key: key in keys, lambda kv: kv.value)

    def _collect[ValueT](
        self, is_wanted: Callable[[bytes], bool], keep: Callable[[KeyValue], ValueT]
    ) -> dict[bytes, ValueT]:
        found: dict[bytes, ValueT] = {}
        for _, is_deletion, kv in read_changes(self._path, self._revision):
            if is_deletion:
                found.pop(kv.key, None)
            elif is_wanted(kv.key):
                found[kv.key] = keep(kv)
        return found

    def _check_revision(self) -> None:
        first = last = compact_revision_of(read_meta(self._path))
        for name, _ in read_bucket(self._path, buckets.NAMES[buckets.KEY]):
            last = max(last, decode_revision(name)[0])
        if not first <= self._revision <= last:
            raise AdminError(f"it has the revisions {first} to {last}, and not {self._revision}")


def _describe(kv: KeyValue) -> ArchivedKey:
    digest = blake2b(kv.value, digest_size=DIGEST_BYTES).digest()
    return ArchivedKey(kv.mod_revision, kv.version, kv.lease, len(kv.value), digest)
