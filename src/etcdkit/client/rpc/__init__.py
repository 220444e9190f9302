"""The thin client: one method for each RPC, with protobuf messages. `etcdkit.Client` and the command line tools use it.

    from etcdkit.client.rpc import RpcClient            from etcdkit.client.rpc import AsyncRpcClient

    with RpcClient(["127.0.0.1:2379"]) as client:       async with AsyncRpcClient(["127.0.0.1:2379"]) as client:
        client.kv.put(b"k", b"v")                           await client.kv.put(b"k", b"v")
        client.kv.get(b"k").kvs[0].value                    (await client.kv.get(b"k")).kvs[0].value

Both have the same services (kv, lease, cluster, maintenance, auth, and watch), return the protobuf messages of
`etcdkit.pb.rpc_pb2`, and raise `etcdkit.base.errors.EtcdError` or its subclasses. They never import server code.

There are no methods for Lock, Election or Hash, and `auth` has only `authenticate`.
`etcdkit.explain(error, is_write=True)` converts an error to that of `etcdkit.Client`.

For watches, and other calls without a time limit, pings notice a member that hangs:

    RpcClient(["10.0.0.1:2379", "10.0.0.2:2379"], keepalive=Keepalive(seconds=10, timeout_seconds=6))

Importing this package is cheap: the classes are loaded at first use, so that a command line tool with the synchronous
client does not load asyncio.
"""

__lazy_modules__ = ["etcdkit.client.rpc.aio", "etcdkit.client.rpc.client", "etcdkit.transport.grpc.keepalive"]

from etcdkit.client.rpc.aio import AsyncRpcClient as AsyncRpcClient
from etcdkit.client.rpc.client import RpcClient as RpcClient
from etcdkit.transport.grpc.keepalive import Keepalive as Keepalive

__all__ = ["AsyncRpcClient", "Keepalive", "RpcClient"]
