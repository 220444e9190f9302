# Generated from client/aio/store.py by tools/generate_sync_client.py. Do not edit.
"""What recipes need of a client."""

from typing import Any, Protocol

from google.protobuf.message import Message

from etcdkit.client.durations import CallTimeout
from etcdkit.client.options import Options
from etcdkit.client.queues.backlog import Backlogs
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.method import Method
from etcdkit.client.rpc.watch import Watcher
from etcdkit.client.space import Space, Text
from etcdkit.client.sync.lifecycle import Lifecycle
from etcdkit.pb.rpc_pb2 import WatchCreateRequest


class Store(Protocol):
    options: Options
    space: Space
    _lifecycle: Lifecycle
    _backlogs: Backlogs

    @property
    def rpc(self) -> RpcClient: ...

    def call[Response: Message](
        self, target: Method[Response], request: Message, endpoint: str = ..., *, timeout: CallTimeout = ...
    ) -> Response: ...

    def put(self, key: Text, value: Text, *, lease: int = ..., timeout: CallTimeout = ...) -> int: ...

    def open_watch(self, request: WatchCreateRequest) -> Watcher: ...


def borrow_rpc(client: Any) -> RpcClient:
    """Return `client.rpc` for a use that ends before its thread, so that the next thread may have the connections."""
    connections = getattr(client, "_connections", None)  # a thin client and a scope have none
    borrowed: RpcClient = client.rpc if connections is None else connections.current()
    return borrowed
