"""What MemberList tells of registered proxies. Registration itself: `compat/proxy/test_grpc_proxy_real.py`."""

import asyncio
import json
import socket

import pytest

from etcdkit.client.rpc.method import CLUSTER_MEMBER_LIST, KV_RANGE
from etcdkit.pb import kv_pb2 as kv
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.proxy.grpc.cluster import Registry
from etcdkit.proxy.grpc.namespace import Namespace
from tests.unit.proxy.grpc.proxied_call import ProxiedCall
from tests.unit.proxy.grpc.scripted_member import open_members, scripted_member

OWN = [(socket.gethostname(), "own:1")]
RECORD = {"Op": 0, "Addr": "other:1", "Metadata": json.dumps({"name": "n"})}


@pytest.mark.parametrize(
    ("prefix", "records", "expected"),
    [("", [RECORD], OWN), ("p", [], OWN), ("p", [RECORD], [("n", "other:1")])],
)
def test_members(prefix: str, records: list[object], expected: list[tuple[str, str]]) -> None:
    pairs = [kv.KeyValue(value=json.dumps(record).encode()) for record in records]

    async def run() -> None:
        async with scripted_member() as member, open_members(member.address) as (members, _):
            member.answers[KV_RANGE.path] = lambda _: rpc.RangeResponse(kvs=pairs).SerializeToString()
            registry = Registry(prefix, "own:1", members, Namespace(b"space/"))
            answer = await registry.member_list(ProxiedCall(CLUSTER_MEMBER_LIST.path))
            found = rpc.MemberListResponse.FromString(answer).members
            assert [(each.name, each.clientURLs[0]) for each in found] == expected
            asked = [rpc.RangeRequest.FromString(message) for _, message, _ in member.calls]
            assert [each.key for each in asked] == ([b"space/p/"] if prefix else [])

    asyncio.run(run())
