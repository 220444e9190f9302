# Generated from client/aio/store.py by tools/generate_sync_client.py. Do not edit.
"""What recipes need of a client."""

from __future__ import annotations

from collections import deque
from typing import Protocol

from google.protobuf.message import Message

from etcdkit.client.options import Options
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.method import Answer, Method
from etcdkit.client.rpc.watch import Watcher
from etcdkit.client.space import Space, Text
from etcdkit.client.sync.lifecycle import Lifecycle
from etcdkit.pb.rpc_pb2 import WatchCreateRequest


class Store(Protocol):
    options: Options
    space: Space
    _lifecycle: Lifecycle
    _led_queues: deque[bytes]

    @property
    def rpc(self) -> RpcClient: ...

    def call(
        self, target: Method[Answer], request: Message, endpoint: str = ..., *, timeout: float | None = ...
    ) -> Answer: ...

    def put(self, key: Text, value: Text, *, lease: int = ..., timeout: float | None = ...) -> int: ...

    def open_watch(self, request: WatchCreateRequest) -> Watcher: ...
