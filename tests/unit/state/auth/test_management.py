"""Changes of users and roles. Most is told through the store: test_store.py."""

import base64
from contextlib import closing, nullcontext
from pathlib import Path

import pytest

from etcdkit.base.errors import InvalidAuthMgmt, RoleNotGranted
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.state.auth.management import AuthManagement, NoPasswordUser, WiderPermissionStays
from etcdkit.state.auth.records import AuthRecords
from etcdkit.storage.backend.backend import Backend


def test_passwords_are_hashes(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    records = AuthRecords(backend)
    management = AuthManagement(records)
    management.add_user(pb.AuthUserAddRequest(name=b"u", hashedPassword=base64.b64encode(b"one")))
    assert records.get_user(b"u").password == b"one"
    management.change_password(pb.AuthUserChangePasswordRequest(name=b"u", hashedPassword=base64.b64encode(b"two")))
    assert records.get_user(b"u").password == b"two"
    with pytest.raises(NoPasswordUser):
        management.change_password(pb.AuthUserChangePasswordRequest(name=b"u", hashedPassword=b"!"))
    assert management.grant_role(b"u", b"root") and not management.grant_role(b"u", b"root")
    management.revoke_role(b"u", b"root")
    with pytest.raises(RoleNotGranted):
        management.revoke_role(b"u", b"root")
    management.delete_user(b"u")
    assert records.find_user(b"u") is None
    backend.close()


def test_a_permission_for_nothing_is_none(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    management = AuthManagement(AuthRecords(backend))
    management.add_role(b"r")
    for key, end in ((b"", b""), (b"b", b"a"), (b"b", b"b")):
        empty = auth_pb2.Permission(key=key, range_end=end)
        with pytest.raises(InvalidAuthMgmt):
            management.grant_permission(pb.AuthRoleGrantPermissionRequest(name=b"r", perm=empty))
    backend.close()


@pytest.mark.parametrize(
    ("others", "is_order_known", "is_refused"), [(10, False, False), (11, False, True), (11, True, False)]
)
def test_a_narrowing_grant_is_refused_if_upstream_may_order_the_role_differently(
    tmp_path, others, is_order_known, is_refused
):
    def grant(access, key, range_end=b""):
        return pb.AuthRoleGrantPermissionRequest(
            name=b"r", perm={"permType": access, "key": key, "range_end": range_end}
        )

    with closing(Backend.open(tmp_path)) as backend:
        management = AuthManagement(AuthRecords(backend))
        management.add_role(b"r")
        for request in (grant("READWRITE", b"p", b"q"), grant("READ", b"p")):
            management.grant_permission(request)
        for number in range(others):
            management.grant_permission(grant("READ", b"%d" % number))

        with pytest.raises(WiderPermissionStays) if is_refused else nullcontext():
            management.check_grant(grant("READ", b"p", b"q"), is_order_known=is_order_known)
