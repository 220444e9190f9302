"""What recipes need of a client."""

from typing import Any, Protocol

from google.protobuf.message import Message

from etcdkit.client.aio.lifecycle import AsyncLifecycle
from etcdkit.client.durations import CallTimeout
from etcdkit.client.options import Options
from etcdkit.client.queues.backlog import Backlogs
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.aio_watch import AsyncWatcher
from etcdkit.client.rpc.method import Method
from etcdkit.client.space import Space, Text
from etcdkit.pb.rpc_pb2 import WatchCreateRequest


class AsyncStore(Protocol):
    options: Options
    space: Space
    _lifecycle: AsyncLifecycle
    _backlogs: Backlogs

    @property
    def rpc(self) -> AsyncRpcClient: ...

    async def call[Response: Message](
        self, target: Method[Response], request: Message, endpoint: str = ..., *, timeout: CallTimeout = ...
    ) -> Response: ...

    async def put(self, key: Text, value: Text, *, lease: int = ..., timeout: CallTimeout = ...) -> int: ...

    def open_watch(self, request: WatchCreateRequest) -> AsyncWatcher: ...


def borrow_rpc(client: Any) -> AsyncRpcClient:
    """Return `client.rpc` for a use that ends before its thread, so that the next thread may have the connections."""
    connections = getattr(client, "_connections", None)  # a thin client and a scope have none
    borrowed: AsyncRpcClient = client.rpc if connections is None else connections.current()
    return borrowed
