"""The audit lines of transactions with very many nested operations."""

from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.unit.api.traffic.audited import audited


def nested(operations):
    return {"request_txn": rpc.TxnRequest(success=operations).SerializeToString()}


def test_all_that_ran_are_listed_and_those_of_a_refused_one_are_not_parsed(tmp_path):
    keys = [[f"{level}/{number}" for number in range(60)] for level in range(60)]

    async def scenario(member):
        await member.error(method.KV_TXN, rpc.TxnRequest(success=[nested([{"request_put": {"key": b"a"}}] * 600)]))
        levels = [nested([{"request_put": {"key": key.encode()}} for key in level]) for level in keys]
        await member.call(method.KV_TXN, rpc.TxnRequest(success=levels))

    refused, *parts = audited(tmp_path, scenario)

    assert refused["ops"] == [{"op": "more"}]
    assert [op["key"] for part in parts for op in part["ops"]] == [key for level in keys for key in level]
