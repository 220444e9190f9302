"""What recipes need of a client."""

from __future__ import annotations

from collections import deque
from typing import Protocol

from google.protobuf.message import Message

from etcdkit.client.aio.lifecycle import AsyncLifecycle
from etcdkit.client.options import Options
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.aio_watch import AsyncWatcher
from etcdkit.client.rpc.method import Answer, Method
from etcdkit.client.space import Space, Text
from etcdkit.pb.rpc_pb2 import WatchCreateRequest


class AsyncStore(Protocol):
    options: Options
    space: Space
    _lifecycle: AsyncLifecycle
    _led_queues: deque[bytes]

    @property
    def rpc(self) -> AsyncRpcClient: ...

    async def call(
        self, target: Method[Answer], request: Message, endpoint: str = ..., *, timeout: float | None = ...
    ) -> Answer: ...

    async def put(self, key: Text, value: Text, *, lease: int = ..., timeout: float | None = ...) -> int: ...

    def open_watch(self, request: WatchCreateRequest) -> AsyncWatcher: ...
