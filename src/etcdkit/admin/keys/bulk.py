"""The connections of an operation on many keys: responses have a bounded size, and rate limits only slow it down."""

# Only for annotations.
__lazy_modules__ = ["etcdkit.client.sync.client"]

import io
import os
from collections.abc import Callable
from functools import partial
from typing import BinaryIO, Final

from google.protobuf.message import Message

from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError
from etcdkit.client.core.attempts import LIMITED_SECONDS_MAX
from etcdkit.client.core.failure import explain
from etcdkit.client.keys.prefix import PAGE_BYTES
from etcdkit.client.keys.reader import is_too_large
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.method import PAGE_BYTES_MAX, Method
from etcdkit.client.sync.client import Client
from etcdkit.client.writes import is_write
from etcdkit.pb import rpc_pb2 as rpc

RESPONSE_BYTES_MAX: Final = PAGE_BYTES_MAX
assert RESPONSE_BYTES_MAX > PAGE_BYTES

type PathOrFile = str | os.PathLike[str] | BinaryIO
# Gets the name of a step, how much of it is done, and its total.
type ShowProgress = Callable[[str, int, int], None]


class BulkClient:
    """`connect` returns a client that refuses responses above a size; 0 is no limit."""

    def __init__(self, connect: Callable[[int], RpcClient], namespace: bytes = b"") -> None:
        self.namespace = namespace
        self._bounded = connect(RESPONSE_BYTES_MAX)
        self._unbounded = connect(0)  # connects only if a single key is larger
        self._bounded.limited_seconds = self._unbounded.limited_seconds = LIMITED_SECONDS_MAX

    @classmethod
    def like(cls, client: Client) -> BulkClient:
        def connect(bytes_max: int) -> RpcClient:
            return client.options.connect(partial(RpcClient, response_bytes_max=bytes_max))

        return cls(connect, client.space.namespace)

    def call[Answer: Message](self, target: Method[Answer], request: Message) -> Answer:
        """Raise EtcdError. If that `is_too_large`, ask for fewer keys."""
        try:
            return self._send(target, request)
        except EtcdError as error:
            if error.code == DEADLINE_EXCEEDED:
                self.close()  # On this connection, the next response would wait behind the late one.
            raise explain(error, is_write=is_write(target)) from None

    def close(self) -> None:
        self._bounded.close()
        self._unbounded.close()

    def _send[Answer: Message](self, target: Method[Answer], request: Message) -> Answer:
        try:
            return self._bounded.call(target, request)
        except EtcdError as error:
            if is_write(target) or not is_too_large(error) or not _is_for_one_key(request):
                raise
        return self._unbounded.call(target, request)


def _is_for_one_key(request: Message) -> bool:
    if isinstance(request, rpc.TxnRequest):
        return len(request.success) == 1
    return isinstance(request, rpc.RangeRequest) and (request.limit == 1 or not request.range_end)


def show_nothing(step: str, done: int, total: int) -> None:
    """The `ShowProgress` of the library."""


def name_of(file: PathOrFile) -> object:
    """Return what errors call the file. Raise TypeError if it is open as text."""
    if isinstance(file, io.TextIOBase):
        raise TypeError("the file must be a path, or open in binary mode")
    return file if isinstance(file, str | os.PathLike) else getattr(file, "name", "the file")
