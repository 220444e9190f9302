"""Forwards to `etcdkit.client.rpc`, the client with protobuf messages. `etcdkit.Client` is another one."""

from etcdkit.client.rpc import AsyncRpcClient, RpcClient
from etcdpy import _warn_moved

_warn_moved(__name__, "RpcClient and AsyncRpcClient of etcdkit.client.rpc")

__all__ = ["AsyncClient", "Client"]
AsyncClient = AsyncRpcClient
Client = RpcClient
