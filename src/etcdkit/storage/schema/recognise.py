"""Tells valid records from damaged ones, and to which bucket a record belongs when nothing else says it."""

from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.pb.auth_pb2 import Role, User
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.lease_pb2 import Lease
from etcdkit.pb.logged import parse_logged
from etcdkit.pb.rpc_pb2 import AlarmMember
from etcdkit.storage.schema import buckets, meta, records
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import decode_revision, is_revision, is_tombstone

META_KEYS: Final = frozenset(
    (
        meta.CONSISTENT_INDEX,
        meta.TERM,
        meta.CONF_STATE,
        meta.STORAGE_VERSION,
        meta.SCHEDULED_COMPACT_REVISION,
        meta.FINISHED_COMPACT_REVISION,
        meta.REVISION_RAISED_AT,
    )
)
_AUTH_KEYS: Final = frozenset((b"authEnabled", b"authRevision"))
_CLUSTER_KEYS: Final = frozenset((records.CLUSTER_VERSION, records.DOWNGRADE))
_HASHED_PASSWORD: Final = b"$2"


def is_valid(bucket: Bucket, key: bytes, value: bytes) -> bool:
    """Return whether a record can be what was written. Of the small buckets, only users and roles are looked into."""
    if bucket == buckets.KEY:
        return _is_record(key, value)
    if bucket in (buckets.AUTH_USERS, buckets.AUTH_ROLES):
        return _has_name(User if bucket == buckets.AUTH_USERS else Role, key, value)
    return _is_lease(key, value) if bucket == buckets.LEASE else bool(key)


def find_bucket(key: bytes, value: bytes) -> Bucket | None:
    """Return the bucket to which only such a record belongs, or None."""
    if _is_record(key, value):
        return buckets.KEY
    if _is_lease(key, value):
        return buckets.LEASE
    for bucket, names in ((buckets.META, META_KEYS), (buckets.AUTH, _AUTH_KEYS), (buckets.CLUSTER, _CLUSTER_KEYS)):
        if key in names:
            return bucket
    if value == records.REMOVED:
        return buckets.MEMBERS_REMOVED
    if value.startswith(b'{"id":'):
        return buckets.MEMBERS
    return _find_auth_bucket(key, value) if value else _find_alarm(key)


def _is_record(key: bytes, value: bytes) -> bool:
    if len(key) < 17 or not is_revision(key):
        return False
    if not value:  # the mark of a raised revision, see server/bootstrap/revision_bump.py
        return True
    try:
        kv = KeyValue.FromString(value)
    except DecodeError:
        return False
    return bool(kv.key) and kv.mod_revision == (0 if is_tombstone(key) else decode_revision(key)[0])


def _is_lease(key: bytes, value: bytes) -> bool:
    try:
        return len(key) == 8 and records.encode_lease_id(Lease.FromString(value).ID) == key
    except DecodeError:
        return False


def _has_name(kind: type[User | Role], key: bytes, value: bytes) -> bool:
    try:
        return bool(key) and parse_logged(kind, value).name == key
    except DecodeError:
        return False


def _find_alarm(key: bytes) -> Bucket | None:
    try:
        return buckets.ALARM if AlarmMember.FromString(key).alarm else None
    except DecodeError:
        return None


def _find_auth_bucket(key: bytes, value: bytes) -> Bucket | None:
    """Users and roles look alike, except for the password."""
    try:
        user = parse_logged(User, value)
        if user.name == key and (user.password.startswith(_HASHED_PASSWORD) or user.options.no_password):
            return buckets.AUTH_USERS
        return buckets.AUTH_ROLES if Role.FromString(value).name == key else None
    except DecodeError:
        return None
