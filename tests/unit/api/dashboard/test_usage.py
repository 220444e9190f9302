import json
from base64 import b64decode

import pytest

from etcdkit.api.dashboard import accounts
from etcdkit.api.dashboard.access import log_in
from etcdkit.api.dashboard.usage import measure_usage
from etcdkit.base.errors import EtcdError, PermissionDenied
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.dashboard.one_member import fields, with_member


async def measure(calls, **given):
    *progress, report = [json.loads(line) async for line in measure_usage(calls, fields(**given))]
    return progress, report, [(b64decode(row["name"]), row["keys"], row["bytes"]) for row in report["rows"]]


def test_a_user_sees_the_usage_of_what_their_roles_may_read(tmp_path):
    async def scenario(calls):
        progress, report, rows = await measure(calls, limit=1)
        assert progress[0] == {"done": 4, "keys": 4} and rows == [(b"/app/", 3, 54)]
        assert report["rest"] == {"rows": 1, "keys": 1, "bytes": 18} and not report["is_partial"]

        await accounts.add_role(calls, fields(role="reader"))
        await accounts.grant_permission(calls, fields(role="reader", key=b"/app/a/", is_prefix=True, read=True))
        for name, role in (("root", "root"), ("alice", "reader")):
            await accounts.add_user(calls, fields(name=name, password="secret"))
            await accounts.grant_role(calls, fields(name=name, role=role))
        await calls.call(method.AUTH_ENABLE, rpc.AuthEnableRequest())
        calls._token = (await log_in(calls, fields(name="alice", password="secret")))["token"].encode()

        _, report, rows = await measure(calls, name="alice", depth=2)
        assert rows == [(b"/app/a/", 2, 32)] and report["total"] == {"keys": 2, "bytes": 32} and report["is_partial"]
        assert (await measure(calls, name="alice", prefix=b"/secret/"))[2] == []
        for name in ("", "root"):
            with pytest.raises(EtcdError, match=PermissionDenied.text):
                await measure(calls, name=name)

    with_member(tmp_path, scenario, b"/app/a/1", b"/app/a/2", b"/app/hidden", b"/secret/1")
