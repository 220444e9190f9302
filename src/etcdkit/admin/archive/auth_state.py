"""What archives know of access control: users, roles, and whether authentication is enabled.

Only a full archive has them. A change of them has no revision, and no watch shows it. But it raises the auth revision
or enables authentication, so these two numbers name the state. An incremental archive notes each state that the
archiver has read, in its bucket `meta`. Those of older versions, and those of etcd 3.4, lack that record.
"""

from collections.abc import Iterable
from struct import Struct
from typing import Final, NamedTuple

from etcdkit.admin.archive.folder import Archive, read_bucket
from etcdkit.admin.archive.verify import read_meta
from etcdkit.base.invariant import StorageError
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.schema import buckets, meta

_READINGS: Final = b"authStates"
_ROW: Final = Struct(">qqQ?")


class AuthState(NamedTuple):
    auth_revision: int
    is_enabled: bool


# The cluster has begun to refuse the archiver, so something has changed. No cluster has this state: it needs a user.
LOCKED_OUT: Final = AuthState(0, is_enabled=True)


class AuthReading(NamedTuple):
    """A state that the cluster had at a revision and a time."""

    revision: int
    time_ms: int
    state: AuthState


def encode_readings(readings: Iterable[AuthReading]) -> Item:
    """Return the record for the bucket `meta`."""
    return _READINGS, b"".join(_ROW.pack(revision, time_ms, *state) for revision, time_ms, state in readings)


def find_readings(archive: Archive) -> list[AuthReading] | None:
    """Return None if the archiver has not asked. Raise StorageError."""
    if archive.is_full:
        return [AuthReading(archive.revision, archive.time_ms, read_auth_state(archive))]
    rows = read_meta(archive.path).get(_READINGS)
    if rows is None:
        return None
    if len(rows) % _ROW.size:
        raise StorageError(f"{archive.path}: the record {_READINGS.decode()} is not readable")
    return [AuthReading(revision, time_ms, AuthState(*state)) for revision, time_ms, *state in _ROW.iter_unpack(rows)]


def read_auth_state(full: Archive) -> AuthState:
    """Raise StorageError."""
    found = dict(read_bucket(full.path, buckets.NAMES[buckets.AUTH]))
    return AuthState(meta.decode_u64(found.get(b"authRevision")), found.get(b"authEnabled") == b"\1")
