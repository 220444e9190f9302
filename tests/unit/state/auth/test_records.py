"""Users, roles and settings in their buckets."""

from pathlib import Path

import pytest

from etcdkit.base.errors import RoleNotFound, UserNotFound
from etcdkit.pb import auth_pb2
from etcdkit.state.auth.records import AuthRecords
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema import buckets


def test_what_is_put_is_found(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    records = AuthRecords(backend)
    for name in (b"b", b"\xff\xfe", b"a"):
        records.put_user(auth_pb2.User(name=name))
        records.put_role(auth_pb2.Role(name=name))

    assert [user.name for user in records.users()] == [b"a", b"b", b"\xff\xfe"]
    assert [role.name for role in records.roles()] == [b"a", b"b"], "upstream's scan of roles ends at ff"
    assert records.get_user(b"a").name == records.get_role(b"a").name == b"a"
    records.delete_user(b"a")
    records.delete_role(b"a")
    for missing in (b"a", b""):
        assert records.find_user(missing) is None and records.find_role(missing) is None
        with pytest.raises(UserNotFound):
            records.get_user(missing)
        with pytest.raises(RoleNotFound):
            records.get_role(missing)
    backend.close()


def test_the_settings(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    records = AuthRecords(backend)
    assert not records.is_enabled()
    records.put_enabled(enabled=True)
    records.put_revision(7)

    assert (records.is_enabled(), records.revision()) == (True, 7)
    assert backend.get(buckets.AUTH, b"authRevision") == b"\0" * 7 + b"\7"
    records.put_enabled(enabled=False)
    assert backend.get(buckets.AUTH, b"authEnabled") == b"\0"
    backend.close()


def test_a_user_whom_upstream_stored_with_a_tag_of_six_bytes(tmp_path):
    backend = Backend.open(tmp_path)
    backend.put(buckets.AUTH_USERS, b"u", bytes.fromhex("0a0175 2209 0801 f88080808000 01"))
    records = AuthRecords(backend)

    expected = auth_pb2.User(name=b"u", options=auth_pb2.UserAddOptions(no_password=True))
    assert [records.find_user(b"u"), *records.users()] == [expected, expected]
    backend.close()
