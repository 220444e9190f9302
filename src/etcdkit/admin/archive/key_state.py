"""All keys at one revision, without their values: enough to tell whether two sources have the same data.

A revision number alone proves nothing, because a cluster that was restored or emptied uses the same numbers again. So
each key has a digest of its value, its revisions and its lease, and the fingerprint is the XOR of all digests. An
incremental archive notes the fingerprints at its beginning and at its end, in its bucket `meta`.
"""

from collections.abc import Sequence
from hashlib import blake2b
from typing import Final, NamedTuple

from etcdkit.admin.archive.folder import FIRST_REVISION, Archive
from etcdkit.admin.archive.verify import ArchiveDamaged, read_changes, read_meta
from etcdkit.pb import kv_pb2
from etcdkit.storage.bolt.reader import Item

FINGERPRINT_BYTES: Final = 16
_AT_BASE: Final = b"baseFingerprint"
_AT_END: Final = b"endFingerprint"


class KeyDigest(NamedTuple):
    """One key that exists."""

    digest: int
    create_revision: int
    mod_revision: int
    version: int
    lease: int
    size_bytes: int


def digest_key(kv: kv_pb2.KeyValue) -> KeyDigest:
    data = kv.SerializeToString()
    digest = int.from_bytes(blake2b(data, digest_size=FINGERPRINT_BYTES).digest(), "big")
    return KeyDigest(digest, kv.create_revision, kv.mod_revision, kv.version, kv.lease, len(data))


class KeyState:
    """The keys at `revision`. Invariant: `fingerprint` is the XOR of the digests in `keys`."""

    def __init__(self) -> None:
        self.keys: dict[bytes, KeyDigest] = {}
        self.revision = FIRST_REVISION
        self.fingerprint = 0

    def can_follow(self, kv: kv_pb2.KeyValue, is_deletion: bool) -> bool:
        """Return whether a cluster with these keys can make this change next."""
        before = self.keys.get(kv.key)
        if is_deletion:
            return before is not None
        if before is None:
            return kv.version == 1
        return (kv.create_revision, kv.version) == (before.create_revision, before.version + 1)

    def apply(self, kv: kv_pb2.KeyValue, is_deletion: bool) -> None:
        before = self.keys.pop(kv.key, None)
        if before is not None:
            self.fingerprint ^= before.digest
        if not is_deletion:
            self.keys[kv.key] = after = digest_key(kv)
            self.fingerprint ^= after.digest

    def read(self, archive: Archive, revision: int) -> None:
        """Apply an archive's changes up to a revision. Raise ArchiveDamaged or StorageError."""
        for changed, is_deletion, kv in read_changes(archive.path, revision):
            if changed > self.revision:
                if not archive.is_full and not self.can_follow(kv, is_deletion):
                    raise _other_history(archive)
                self.apply(kv, is_deletion)
        self.revision = revision


def read_state(chain: Sequence[Archive]) -> KeyState:
    """Return the keys after a full archive and the incremental ones that continue it.

    Raise ArchiveDamaged if they do not belong together, or StorageError.
    """
    state = KeyState()
    for archive in chain:
        noted = None if archive.is_full else read_fingerprints(archive)
        if noted is not None and archive.base == state.revision and noted[0] != state.fingerprint:
            raise _other_history(archive)
        state.read(archive, archive.revision)
        if noted is not None and noted[1] != state.fingerprint:
            raise _other_history(archive)
    return state


def encode_fingerprints(*, base: int, end: int) -> list[Item]:
    """Return the bucket `meta` of an incremental archive."""
    return [(_AT_BASE, base.to_bytes(FINGERPRINT_BYTES, "big")), (_AT_END, end.to_bytes(FINGERPRINT_BYTES, "big"))]


def read_fingerprints(archive: Archive) -> tuple[int, int] | None:
    """Return those at the beginning and the end of an incremental archive; None if an older version wrote it."""
    known = read_meta(archive.path)
    if _AT_BASE not in known or _AT_END not in known:
        return None
    return int.from_bytes(known[_AT_BASE], "big"), int.from_bytes(known[_AT_END], "big")


def _other_history(archive: Archive) -> ArchiveDamaged:
    return ArchiveDamaged(f"{archive.path} does not continue the archives before it: it belongs to another timeline")
