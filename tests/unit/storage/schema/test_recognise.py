"""Every kind of record is recognised by its content alone, and noise is none."""

import pytest

from etcdkit.pb.auth_pb2 import Permission, Role, User, UserAddOptions
from etcdkit.state.mvcc.key_value import encode_key_value, encode_tombstone
from etcdkit.storage.schema import buckets, meta, records
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.recognise import find_bucket, is_valid
from etcdkit.storage.schema.revisions import encode_revision

PUT = encode_key_value(b"k", 2, 3, 2, b"v", 0)
PERMISSION = Permission(key=b"k")


@pytest.mark.parametrize(
    ("bucket", "key", "value"),
    [
        (buckets.KEY, encode_revision(3, 0), PUT),
        (buckets.KEY, encode_revision(4, 0, tombstone=True), encode_tombstone(b"k")),
        (buckets.LEASE, records.encode_lease_id(7), records.encode_lease(lease_id=7, ttl_seconds=9)),
        (buckets.META, meta.TERM, meta.encode_u64(1)),
        (buckets.AUTH, b"authRevision", meta.encode_u64(1)),
        (buckets.CLUSTER, records.CLUSTER_VERSION, b"3.5.0"),
        (buckets.MEMBERS, b"1f", b'{"id":31,"peerURLs":[]}'),
        (buckets.MEMBERS_REMOVED, b"1f", records.REMOVED),
        (buckets.ALARM, records.encode_alarm(member_id=7, alarm=1), b""),
        (buckets.AUTH_USERS, b"ann", User(name=b"ann", password=b"$2a$10$x").SerializeToString()),
        (buckets.AUTH_USERS, b"bob", User(name=b"bob", options=UserAddOptions(no_password=True)).SerializeToString()),
        (buckets.AUTH_ROLES, b"r", Role(name=b"r", keyPermission=[PERMISSION]).SerializeToString()),
    ],
)
def test_records(bucket: Bucket, key: bytes, value: bytes) -> None:
    assert find_bucket(key, value) == bucket
    assert is_valid(bucket, key, value)


def test_noise() -> None:
    assert find_bucket(b"\xff" * 17, b"\xff" * 30) is None
    assert not is_valid(buckets.KEY, encode_revision(4, 0), PUT)  # the value of another revision
    assert not is_valid(buckets.KEY, encode_revision(3, 0), PUT[:-2])
    assert not is_valid(buckets.LEASE, records.encode_lease_id(8), records.encode_lease(lease_id=7, ttl_seconds=9))
