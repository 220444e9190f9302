"""Changes users and roles. Each operation is one request of the Auth service, which only root may send."""

from typing import Any

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields
from etcdkit.base.errors import INVALID_ARGUMENT, EtcdError
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import ZERO_BYTE, key_range
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as rpc


async def add_user(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Create a user with a password, or with `no_password` one that only a client certificate can name."""
    no_password = fields.flag("no_password")
    if no_password and fields.text("password"):
        raise EtcdError("a user with no_password cannot have a password", INVALID_ARGUMENT)
    request = rpc.AuthUserAddRequest(
        name=_required(fields, "name"),
        password=b"" if no_password else _required(fields, "password"),
        options=auth_pb2.UserAddOptions(no_password=no_password),
    )
    await calls.call(method.USER_ADD, request)
    return {}


async def change_password(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    request = rpc.AuthUserChangePasswordRequest(name=_required(fields, "name"), password=_required(fields, "password"))
    await calls.call(method.USER_CHANGE_PASSWORD, request)
    return {}


async def delete_user(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    await calls.call(method.USER_DELETE, rpc.AuthUserDeleteRequest(name=_required(fields, "name")))
    return {}


async def grant_role(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    request = rpc.AuthUserGrantRoleRequest(user=_required(fields, "name"), role=_required(fields, "role"))
    await calls.call(method.USER_GRANT_ROLE, request)
    return {}


async def revoke_role(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    request = rpc.AuthUserRevokeRoleRequest(name=_required(fields, "name"), role=_required(fields, "role"))
    await calls.call(method.USER_REVOKE_ROLE, request)
    return {}


async def add_role(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    await calls.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=_required(fields, "role")))
    return {}


async def delete_role(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    await calls.call(method.ROLE_DELETE, rpc.AuthRoleDeleteRequest(role=_required(fields, "role")))
    return {}


async def grant_permission(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Let a role read or write one key, the keys from `key` to before `end`, or with `is_prefix` those below `key`."""
    request = rpc.AuthRoleGrantPermissionRequest(name=_required(fields, "role"), perm=_read_permission(fields))
    await calls.call(method.ROLE_GRANT_PERMISSION, request)
    return {}


async def revoke_permission(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Take away the permission with this `key` and `end`, as `access.list_access` shows them."""
    request = rpc.AuthRoleRevokePermissionRequest(
        role=_required(fields, "role"), key=fields.data("key"), range_end=fields.data("end")
    )
    await calls.call(method.ROLE_REVOKE_PERMISSION, request)
    return {}


def _read_permission(fields: Fields) -> auth_pb2.Permission:
    """Return the permission of a request. Its range is checked here, because older etcds store an empty one."""
    is_prefix, may_read, may_write = fields.flag("is_prefix"), fields.flag("read"), fields.flag("write")
    if is_prefix and fields.data("end"):
        raise EtcdError("a permission has a prefix or an end, not both", INVALID_ARGUMENT)
    key, end = key_range(fields.data("key"), fields.data("end"), prefix=is_prefix, from_key=False)
    if not key:
        raise EtcdError("a permission needs a key", INVALID_ARGUMENT)
    if end not in (b"", ZERO_BYTE) and end <= key:
        raise EtcdError("the end of the range must come after its first key", INVALID_ARGUMENT)
    if not may_read and not may_write:
        raise EtcdError("a permission must allow reading or writing", INVALID_ARGUMENT)
    one_way = auth_pb2.Permission.READ if may_read else auth_pb2.Permission.WRITE
    kind = auth_pb2.Permission.READWRITE if may_read and may_write else one_way
    return auth_pb2.Permission(permType=kind, key=key, range_end=end)


def _required(fields: Fields, name: str) -> bytes:
    text = fields.text(name)
    if not text:
        raise EtcdError(f"the field {name} must not be empty", INVALID_ARGUMENT)
    return text.encode()
