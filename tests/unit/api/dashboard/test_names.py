from base64 import b64decode

import pytest

from etcdkit.api.dashboard import accounts
from etcdkit.api.dashboard.access import log_in
from etcdkit.api.dashboard.folders import list_folder, search_keys
from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.dashboard.one_member import fields, with_member

READABLE = [b"/app/a/x1", b"/app/a/x2", b"/app/b/x", b"/one", b"c", b"dx", b"f", b"y", b"zx"]
HIDDEN = [b"/app/hidden-x", b"/one/x", b"/written/x", b"b", b"g"]
PERMISSIONS = [
    {"key": b"/app/a/", "is_prefix": True, "read": True},
    {"key": b"/app/a/x1", "read": True},
    {"key": b"/app/b/", "is_prefix": True, "read": True, "write": True},
    {"key": b"/empty/", "is_prefix": True, "read": True},
    {"key": b"/one", "read": True},
    {"key": b"/written/", "is_prefix": True, "write": True},
    {"key": b"c", "end": b"e", "read": True},
    {"key": b"d", "end": b"g", "read": True},
    {"key": b"y", "end": b"\0", "read": True},
]


async def read_all(operation, calls, **given):
    found, start = [], ""
    while True:
        answer = await operation(calls, fields(start=start, name="alice", **given))
        found += [b64decode(entry.get("folder") or entry["key"]) for entry in answer["entries"]]
        if not (start := answer["next"]):
            return found


def test_a_user_lists_and_searches_exactly_what_their_roles_may_read(tmp_path):
    async def scenario(calls):
        for name in ("root", "alice"):
            await accounts.add_user(calls, fields(name=name, password="secret"))
        await accounts.grant_role(calls, fields(name="root", role="root"))
        for role, permissions in (("one", PERMISSIONS[::2]), ("two", PERMISSIONS[1::2])):
            await accounts.add_role(calls, fields(role=role))
            await accounts.grant_role(calls, fields(name="alice", role=role))
            for permission in permissions:
                await accounts.grant_permission(calls, fields(role=role, **permission))
        await calls.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
        calls._token = (await log_in(calls, fields(name="alice", password="secret")))["token"].encode()

        for limit in (1, 2, 100):
            assert await read_all(search_keys, calls, limit=limit) == READABLE
            assert await read_all(search_keys, calls, limit=limit, text=b"X") == [k for k in READABLE if b"x" in k]
            assert await read_all(search_keys, calls, limit=limit, prefix=b"/a") == READABLE[:3]
            assert await read_all(list_folder, calls, limit=limit) == [b"/app/", *READABLE[3:]]
            assert await read_all(list_folder, calls, limit=limit, prefix=b"/app/") == [b"/app/a/", b"/app/b/"]
        assert await read_all(search_keys, calls, prefix=b"/written/") == []
        for name in ("", "root"):
            with pytest.raises(EtcdError, match=PermissionDenied.text):
                await search_keys(calls, fields(name=name))

    with_member(tmp_path, scenario, *READABLE, *HIDDEN)
