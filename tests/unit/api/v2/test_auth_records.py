import pytest

from etcdkit.api.v2.auth_records import (
    PermissionsV2,
    Role,
    User,
    change_role,
    change_roles,
    encode_role,
    encode_user,
    read_role,
    read_user,
)
from etcdkit.api.v2.exchange import Refusal


@pytest.mark.parametrize(
    ("pattern", "key", "is_recursive", "is_allowed"),
    [
        ("/a", "/a", False, True),
        ("/a", "/a", True, False),
        ("/a", "/ab", False, False),
        ("/a*", "/ab", True, True),
        ("/a/*", "/a", False, False),
        ("", "", False, False),
    ],
)
def test_patterns(pattern: str, key: str, is_recursive: bool, is_allowed: bool) -> None:
    reads, writes = PermissionsV2(read=[pattern]), PermissionsV2(write=[pattern])

    assert reads.allows(key, is_write=False, is_recursive=is_recursive) == is_allowed
    assert writes.allows(key, is_write=True, is_recursive=is_recursive) == is_allowed
    assert not reads.allows(key, is_write=True, is_recursive=is_recursive)


def test_records_survive_their_json() -> None:
    user = User("a<é", "hash", ["x"], ["y"], None)
    role = Role("r", PermissionsV2(None, []), PermissionsV2(["/*"]), None)

    assert read_user(encode_user(user)) == user
    assert read_role(encode_role(role)) == role
    assert encode_user(User("a")) == '{"user":"a","roles":null}'


def test_changes_are_sorted_and_all_or_nothing() -> None:
    user = User("u", roles=["b"])
    assert change_roles(user, User("u", grant=["c", "a"], revoke=["b"])) == ["a", "c"]
    with pytest.raises(Refusal):
        change_roles(user, User("u", grant=["b"]))
    with pytest.raises(Refusal):
        change_roles(user, User("u", revoke=["a"]))

    role = Role("r", PermissionsV2(["/b"]))
    changed = change_role(role, Role("r", grant=PermissionsV2(["/a"]), revoke=PermissionsV2(["/b", "/none"])))
    assert changed == Role("r", PermissionsV2(["/a"], []))
    with pytest.raises(Refusal):
        change_role(role, Role("r", grant=PermissionsV2(["/b"])))
