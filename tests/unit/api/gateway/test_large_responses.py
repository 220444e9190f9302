"""A large JSON response is encoded as fast as its client reads."""

import asyncio
import json
import tracemalloc
from base64 import b64decode

import pytest

from etcdkit.api.gateway.app import JsonGateway
from etcdkit.api.gateway.encode import CHUNK_CHARACTERS
from etcdkit.api.v3.local import LocalMethods
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.state.mvcc.key_value import kvs_prefix
from etcdkit.transport.http2.server import UnaryMethod
from tests.support.event_loop import run, until
from tests.unit.api.gateway.asgi import FakeClient

VALUE = bytes(range(256)) * 200
KEYS = 200


class StalledClient(FakeClient):
    def __init__(self):
        super().__init__("/v3/kv/range", b"{}")
        self.end_body()
        self.is_reading = asyncio.Event()

    async def send(self, message):
        await super().send(message)
        if self.pieces:
            await self.is_reading.wait()


@pytest.mark.parametrize("hangs_up", [False, True])
def test_a_stalled_client_costs_one_chunk(hangs_up):
    stored = KeyValue(key=b"foo", value=VALUE).SerializeToString()
    method = UnaryMethod(lambda call: call.respond([kvs_prefix(len(stored)), stored] * KEYS))
    gateway = JsonGateway(LocalMethods({b"/etcdserverpb.KV/Range": method}), message_bytes_max=99, txn_ops_max=9)

    async def scenario():
        client = StalledClient()
        tracemalloc.start()
        try:
            serving = asyncio.ensure_future(gateway(client.scope, client.receive, client.send))
            await until(lambda: client.pieces)
            assert tracemalloc.get_traced_memory()[1] < KEYS * len(VALUE) / 3
        finally:
            tracemalloc.stop()
        if hangs_up:
            client.hang_up()
            await serving
            assert len(client.pieces) == 1
        else:
            client.is_reading.set()
            await serving
            assert [b64decode(kv["value"]) for kv in json.loads(client.body)["kvs"]] == [VALUE] * KEYS
        assert max(map(len, client.pieces)) < 2 * CHUNK_CHARACTERS and "content-length" not in client.headers

    run(scenario())
