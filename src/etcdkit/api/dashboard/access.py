"""Users, roles, and what a user may do with a key."""

import asyncio
from collections.abc import Iterable
from typing import Any, Final, NamedTuple

from etcdkit.api.dashboard.calls import ClusterCalls, LoginNeedsQuorum, asks_for_login
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import is_transient
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import ZERO_BYTE
from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as rpc

ROOT: Final = "root"


class Rights(NamedTuple):
    """Start and end of ranges of keys, sorted. The end ZERO_BYTE means: no end."""

    read: list[tuple[bytes, bytes]]
    write: list[tuple[bytes, bytes]]

    def may_read(self, key: bytes) -> bool:
        return _is_within(self.read, key)

    def may_write(self, key: bytes) -> bool:
        return _is_within(self.write, key)


def _is_within(ranges: list[tuple[bytes, bytes]], key: bytes) -> bool:
    return any(start <= key and (end == ZERO_BYTE or key < end) for start, end in ranges)


async def log_in(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return a token. The page keeps it in the memory of its tab."""
    request = rpc.AuthenticateRequest(name=fields.text("name").encode(), password=fields.text("password").encode())
    try:
        answer = await calls.call(method.AUTH_AUTHENTICATE, request)
    except EtcdError as error:
        if is_transient(error) and await calls.is_leaderless():
            raise LoginNeedsQuorum from None
        raise
    return {"token": answer.token.decode()}


async def list_access(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return all users and roles; of a user who is not root, only what concerns them."""
    is_enabled = await _is_enabled(calls)
    name = fields.text("name")
    try:
        users = _texts((await calls.call(method.USER_LIST, rpc.AuthUserListRequest())).users)
        roles = _texts((await calls.call(method.ROLE_LIST, rpc.AuthRoleListRequest())).roles)
        is_complete = True
    except EtcdError as error:
        if asks_for_login(error) or not name:
            raise
        users, roles, is_complete = [name], [], False
    found = await asyncio.gather(*(_read_user(calls, each) for each in users))
    if not is_complete:
        roles = found[0]["roles"]
    return {
        "is_enabled": is_enabled,
        "is_complete": is_complete,
        "users": found,
        "roles": list(await asyncio.gather(*(_read_role(calls, each) for each in roles))),
    }


async def _is_enabled(calls: ClusterCalls) -> bool | None:
    """Return whether authentication is on; None if the cluster does not say it (before 3.5, or not to this user)."""
    try:
        return (await calls.call(method.AUTH_STATUS, rpc.AuthStatusRequest())).enabled
    except EtcdError as error:
        if asks_for_login(error):
            raise
        return None


async def _read_user(calls: ClusterCalls, name: str) -> dict[str, Any]:
    answer = await calls.call(method.USER_GET, rpc.AuthUserGetRequest(name=name.encode()))
    return {"name": name, "roles": _texts(answer.roles)}


async def _read_role(calls: ClusterCalls, name: str) -> dict[str, Any]:
    answer = await calls.call(method.ROLE_GET, rpc.AuthRoleGetRequest(role=name.encode()))
    return {"name": name, "permissions": [_describe(permission) for permission in answer.perm]}


def _describe(permission: auth_pb2.Permission) -> dict[str, Any]:
    kind = permission.permType
    return {
        "key": encode(permission.key),
        "end": encode(permission.range_end),
        "read": kind != auth_pb2.Permission.WRITE,
        "write": kind != auth_pb2.Permission.READ,
    }


async def explain_access(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return whether a user may read and write a key, and by which roles."""
    key = fields.data("key")
    roles = (await _read_user(calls, fields.text("name")))["roles"]
    if ROOT in roles:
        return {"read": [ROOT], "write": [ROOT]}
    answers = await asyncio.gather(
        *(calls.call(method.ROLE_GET, rpc.AuthRoleGetRequest(role=role.encode())) for role in roles)
    )
    allowed: dict[str, list[str]] = {"read": [], "write": []}
    for role, answer in zip(roles, answers, strict=True):
        kinds = {permission.permType for permission in answer.perm if _covers(permission, key)}
        if kinds - {auth_pb2.Permission.WRITE}:
            allowed["read"].append(role)
        if kinds - {auth_pb2.Permission.READ}:
            allowed["write"].append(role)
    return allowed


async def list_rights(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return what the page may offer to a user: all, or the sorted ranges of keys to read and to write."""
    rights = await find_rights(calls, fields.text("name"))
    if rights is None:
        return {"may_all": True}
    return {
        "may_all": False,
        "read": [[*map(encode, each)] for each in rights.read],
        "write": [[*map(encode, each)] for each in rights.write],
    }


async def find_rights(calls: ClusterCalls, name: str) -> Rights | None:
    """Return the ranges that a user's roles name; None if the user may do everything."""
    if await _is_enabled(calls) is False or ROOT in (await _read_user(calls, name))["roles"]:
        return None
    permissions = await _list_permissions(calls, name)
    return Rights(
        read=_ranges_of(permissions, auth_pb2.Permission.WRITE), write=_ranges_of(permissions, auth_pb2.Permission.READ)
    )


async def list_readable_ranges(calls: ClusterCalls, name: str) -> list[tuple[bytes, bytes]]:
    """Return start and end of the ranges that a user's roles may read, sorted. The end ZERO_BYTE means: no end."""
    return _ranges_of(await _list_permissions(calls, name), auth_pb2.Permission.WRITE)


async def _list_permissions(calls: ClusterCalls, name: str) -> list[auth_pb2.Permission]:
    roles = (await calls.call(method.USER_GET, rpc.AuthUserGetRequest(name=name.encode()))).roles
    answers = await asyncio.gather(*(calls.call(method.ROLE_GET, rpc.AuthRoleGetRequest(role=role)) for role in roles))
    return [permission for answer in answers for permission in answer.perm]


def _ranges_of(permissions: list[auth_pb2.Permission], left_out: int) -> list[tuple[bytes, bytes]]:
    return sorted((it.key, it.range_end or it.key + ZERO_BYTE) for it in permissions if it.permType != left_out)


def _covers(permission: auth_pb2.Permission, key: bytes) -> bool:
    if not permission.range_end:
        return permission.key == key
    return permission.key <= key and (permission.range_end == ZERO_BYTE or key < permission.range_end)


def _texts(names: Iterable[bytes]) -> list[str]:
    return [name.decode(errors="replace") for name in names]
