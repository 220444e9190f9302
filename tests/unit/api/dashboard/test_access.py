from pathlib import Path

import pytest

from etcdkit.api.dashboard.access import explain_access, list_access, log_in
from etcdkit.api.dashboard.member_calls import MemberCalls
from etcdkit.api.dashboard.streams import watch_keys
from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.client.rpc import method
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.dashboard.one_member import fields, with_member

READ, WRITE = auth_pb2.Permission.READ, auth_pb2.Permission.WRITE


async def make_users(calls: MemberCalls) -> None:
    """root; alice with the role app: reads /app/, writes the key /app/x."""
    for name in ("root", "alice"):
        await calls.call(method.USER_ADD, rpc.AuthUserAddRequest(name=name.encode(), password=b"secret"))
    for role in ("root", "app"):
        await calls.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=role.encode()))
    for user, role in (("root", "root"), ("alice", "app")):
        grant = rpc.AuthUserGrantRoleRequest(user=user.encode(), role=role.encode())
        await calls.call(method.USER_GRANT_ROLE, grant)
    for permission in (
        auth_pb2.Permission(permType=READ, key=b"/app/", range_end=b"/app0"),
        auth_pb2.Permission(permType=WRITE, key=b"/app/x"),
    ):
        await calls.call(method.ROLE_GRANT_PERMISSION, rpc.AuthRoleGrantPermissionRequest(name=b"app", perm=permission))


def test_what_a_user_may_do_with_a_key(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        await make_users(calls)
        for key, read, write in ((b"/app/x", ["app"], ["app"]), (b"/app/y", ["app"], []), (b"/b", [], [])):
            assert await explain_access(calls, fields(name="alice", key=key)) == {"read": read, "write": write}
        assert await explain_access(calls, fields(name="root", key=b"/b")) == {"read": ["root"], "write": ["root"]}

    with_member(tmp_path, scenario)


def test_a_user_sees_only_their_own_roles(tmp_path: Path) -> None:
    async def scenario(calls: MemberCalls) -> None:
        await make_users(calls)
        await calls.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
        with pytest.raises(EtcdError, match="user name is empty"):
            await list_access(calls, fields())
        with pytest.raises(EtcdError, match="authentication failed"):
            await log_in(calls, fields(name="alice", password="wrong"))

        calls._token = (await log_in(calls, fields(name="alice", password="secret")))["token"].encode()
        with pytest.raises(PermissionDenied):
            await anext(watch_keys(calls, fields(prefix=b"/other/")))
        own = await list_access(calls, fields(name="alice"))
        assert not own["is_complete"] and [user["name"] for user in own["users"]] == ["alice"]
        assert [role["name"] for role in own["roles"]] == ["app"] and len(own["roles"][0]["permissions"]) == 2

        calls._token = (await log_in(calls, fields(name="root", password="secret")))["token"].encode()
        everybody = await list_access(calls, fields(name="root"))
        assert everybody["is_complete"] and everybody["is_enabled"] and len(everybody["users"]) == 2

    with_member(tmp_path, scenario)
