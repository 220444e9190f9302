"""Deep check of an archive: everything in it is read, and must make sense.

    hash        the SHA-256 at the end is that of the data before it
    pages       every page of every bucket can be read; keys ascend (BoltReader)
    revisions   each one can be decoded, and continues the version and the creation of its key
    records     leases, users, roles and members can be decoded, and are those that their keys say

A running member notices such damage late or never, so a copy with the right hash may still be the copy of a damaged
database. An error ends the check; `ArchiveSummary.notes` has what etcd tolerates.
"""

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.admin.archive.folder import read_bucket
from etcdkit.admin.errors import AdminError, reason_of
from etcdkit.base.invariant import StorageError
from etcdkit.pb import auth_pb2, kv_pb2
from etcdkit.pb.logged import parse_logged
from etcdkit.server.bootstrap.from_snapshot import ArchiveRefused, check_digest
from etcdkit.storage.bolt.reader import BoltReader, Item
from etcdkit.storage.bolt.v2_trailer import lacks_withheld_store
from etcdkit.storage.schema import buckets, meta, records
from etcdkit.storage.schema.revisions import decode_revision, is_revision, is_tombstone

# Only incremental archives have it: unix time in milliseconds, u64 big-endian -> revision, u64 big-endian.
TIMES_BUCKET: Final = b"times"
U64_BYTES: Final = 8
V2_WITHHELD: Final = (
    "the v2 keys, users and roles, which the member has withheld because only v2 had authentication. Without them, "
    "the v2 API needs no password. A restore from a member's data directory has them"
)


class ArchiveDamaged(AdminError):
    """The archive cannot be trusted; `str()` says why."""


@dataclass
class ArchiveSummary:
    """What is in an archive that passed the check."""

    bytes_total: int = 0
    revision: int = 0  # The current revision of a member that starts from it.
    compact_revision: int = 0
    revisions: int = 0  # Records of changes; a transaction may have several with one revision.
    keys: int = 0
    leases: int = 0
    users: int = 0
    roles: int = 0
    members: int = 0
    notes: list[str] = field(default_factory=list)


def verify_archive(path: str | Path, *, check_hash: bool = True) -> ArchiveSummary:
    """Read the whole archive. Raise ArchiveDamaged."""
    summary = ArchiveSummary()
    try:
        check_digest(Path(path), check_hash=check_hash)
        summary.bytes_total = os.path.getsize(path)
        with BoltReader(path) as reader:
            _verify_buckets(reader, summary)
        if lacks_withheld_store(Path(path)):
            summary.notes.append(f"it lacks {V2_WITHHELD}")
    except OSError as error:
        raise ArchiveDamaged(f"{path}: {reason_of(error)}") from None
    except (ArchiveRefused, StorageError) as error:
        raise ArchiveDamaged(str(error)) from None
    return summary


def _verify_buckets(reader: BoltReader, summary: ArchiveSummary) -> None:
    names = reader.bucket_names()
    if buckets.NAMES[buckets.KEY] not in names:
        raise ArchiveDamaged("it has no bucket `key`: it is a bbolt file, but not one of etcd")
    unknown = [name.decode(errors="replace") for name in names if name not in (*buckets.BY_NAME, TIMES_BUCKET)]
    if unknown:
        summary.notes.append(f"buckets that this version does not know: {', '.join(unknown)}")
    leased = _verify_revisions(reader, summary)
    leases = _verify_leases(reader)
    lost = sum(lease not in leases for lease in leased)
    if lost and TIMES_BUCKET not in names:
        summary.notes.append(f"{lost} keys belong to a lease that is gone: they will never expire")
    summary.leases = len(leases)
    _verify_auth(reader, summary)
    _verify_members(reader, summary)
    summary.compact_revision = compact_revision_of(dict(_items(reader, buckets.META)))
    # The last change may have been a deletion that a compaction removed.
    summary.revision = max(summary.revision, summary.compact_revision)
    for items in reader.iterate(TIMES_BUCKET):
        if any(len(key) != U64_BYTES or len(value) != U64_BYTES for key, value in items):
            raise ArchiveDamaged("the bucket times has a record that is not readable")
        summary.revision = max(summary.revision, int.from_bytes(items[-1][1], "big"))


def _verify_revisions(reader: BoltReader, summary: ArchiveSummary) -> list[int]:
    """Check the history of all keys; return the lease of each one that has one now."""
    live: dict[bytes, tuple[int, int, int]] = {}  # key -> (create revision, version, lease)
    for items in reader.iterate(buckets.NAMES[buckets.KEY]):
        for name, value in items:
            if not value:  # `snapshot restore --bump-revision` leaves such a record at its new revision.
                continue
            kv = decode_change(name, value)
            summary.revisions += 1
            before = live.pop(kv.key, None)
            if not is_tombstone(name):
                _check_version(name, kv, before and before[:2])
                live[kv.key] = kv.create_revision, kv.version, kv.lease
        summary.revision = decode_revision(items[-1][0])[0]
    summary.keys = len(live)
    return [lease for _, _, lease in live.values() if lease]


def read_changes(path: Path, last: int = 0) -> Iterator[tuple[int, bool, kv_pb2.KeyValue]]:
    """Yield the revision, whether it is a deletion, and the key; up to `last`. Raise ArchiveDamaged or StorageError."""
    for name, value in read_bucket(path, buckets.NAMES[buckets.KEY]):
        if is_revision(name) and 0 < last < decode_revision(name)[0]:
            return
        kv = decode_change(name, value)
        if value:  # See `_verify_revisions`.
            yield decode_revision(name)[0], is_tombstone(name), kv


def decode_change(name: bytes, value: bytes) -> kv_pb2.KeyValue:
    """Return one record of the bucket `key`. Raise ArchiveDamaged."""
    if not is_revision(name):
        raise ArchiveDamaged(f"the bucket key has {name[:64]!r}, which is not a revision")
    try:
        return kv_pb2.KeyValue.FromString(value)
    except DecodeError:
        raise ArchiveDamaged(f"revision {decode_revision(name)[0]} cannot be decoded") from None


def _check_version(name: bytes, kv: kv_pb2.KeyValue, before: tuple[int, int] | None) -> None:
    revision = decode_revision(name)[0]
    is_sound = kv.mod_revision == revision and (kv.version == 1) == (kv.create_revision == revision)
    if before is not None:
        is_sound = is_sound and (kv.create_revision, kv.version) == (before[0], before[1] + 1)
    if not is_sound:
        raise ArchiveDamaged(
            f"revision {revision} does not continue the history of key {kv.key[:64]!r}: "
            f"created at {kv.create_revision}, modified at {kv.mod_revision}, version {kv.version}; before: {before}"
        )


def _verify_leases(reader: BoltReader) -> set[int]:
    leases = set()
    for key, value in _items(reader, buckets.LEASE):
        lease_id = records.decode_lease_id(key)
        if records.decode_lease(value).ID != lease_id:
            raise ArchiveDamaged(f"the record of lease {lease_id:016x} is that of another lease")
        leases.add(lease_id)
    return leases


def _verify_auth(reader: BoltReader, summary: ArchiveSummary) -> None:
    try:
        roles = {key: auth_pb2.Role.FromString(value) for key, value in _items(reader, buckets.AUTH_ROLES)}
        users = {key: parse_logged(auth_pb2.User, value) for key, value in _items(reader, buckets.AUTH_USERS)}
    except DecodeError:
        raise ArchiveDamaged("a user or a role cannot be decoded") from None
    names = [(name, role.name) for name, role in roles.items()] + [(name, user.name) for name, user in users.items()]
    for name, name_inside in names:
        if name_inside != name:
            raise ArchiveDamaged(f"the record of user or role {name!r} is that of {name_inside!r}")
    for name, user in users.items():
        # The role root may be granted without being there.
        missing = [role for role in user.roles if role not in roles and role != b"root"]
        if missing:
            summary.notes.append(f"user {_text(name)} has the role {_text(missing[0])}, which does not exist")
    enabled = dict(_items(reader, buckets.AUTH)).get(b"authEnabled", b"\0")
    if enabled not in (b"\0", b"\1"):
        raise ArchiveDamaged("it is not readable whether authentication is enabled")
    if enabled == b"\1" and b"root" not in users:
        summary.notes.append("authentication is enabled, but there is no user root")
    summary.users, summary.roles = len(users), len(roles)


def _verify_members(reader: BoltReader, summary: ArchiveSummary) -> None:
    for key, value in _items(reader, buckets.MEMBERS):
        try:
            is_sound = json.loads(value)["id"] == records.decode_member_id(key)
        except ValueError, KeyError, TypeError:
            is_sound = False
        if not is_sound:
            raise ArchiveDamaged(f"the record of member {key.decode(errors='replace')} cannot be decoded")
        summary.members += 1


def read_meta(path: Path) -> dict[bytes, bytes]:
    """Return the bucket `meta`. Raise StorageError."""
    return dict(read_bucket(path, buckets.NAMES[buckets.META]))


def compact_revision_of(known: dict[bytes, bytes]) -> int:
    """Return the compact revision that the bucket `meta` notes; 0 before the first compaction.

    A member finishes a scheduled compaction when it starts, so that one counts, too.
    """
    found = [known.get(name, b"") for name in (meta.SCHEDULED_COMPACT_REVISION, meta.FINISHED_COMPACT_REVISION)]
    return max(decode_revision(key)[0] if is_revision(key) else 0 for key in found)


def _text(name: bytes) -> str:
    return name.decode(errors="replace")


def _items(reader: BoltReader, bucket: buckets.Bucket) -> list[Item]:
    return [item for items in reader.iterate(buckets.NAMES[bucket]) for item in items]
