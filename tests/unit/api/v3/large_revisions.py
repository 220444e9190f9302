"""Revisions with many events, and calls that watch them."""

from etcdkit.api.v3.local import LocalCall, WebOrigin
from etcdkit.pb import rpc_pb2
from tests.support.transport.by_hand import MIB
from tests.unit.api.v3.watch_server import hear


def put_keys(server, count, total_mib):
    for number in range(count):
        server.put(b"a%d" % number, bytes(total_mib * MIB // count))


def delete_keys(server):
    server.store.apply_delete_range(rpc_pb2.DeleteRangeRequest(key=b"a", range_end=b"b"))
    server.put(b"other")
    server.turns.run()


def count_events(handler):
    return [len(response.events) for response in hear(handler.call)]


async def make_gateway_call():
    return LocalCall(b"", WebOrigin("gateway", "127.0.0.1:1", None))
