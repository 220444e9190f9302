# Generated from client/aio/keys.py by tools/generate_sync_client.py. Do not edit.
"""Sends the requests of the readers in `client.keys`."""

from collections.abc import Generator, Iterator
from typing import Protocol

from google.protobuf.message import Message

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.client.keys.history import HistoryEnd, VersionReader
from etcdkit.client.keys.reader import KeyReader
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import Method
from etcdkit.client.space import Space
from etcdkit.client.values import KeyValue


class SendRequest(Protocol):
    """The `call` of a client, or of the dashboard."""

    def __call__[Answer: Message](self, target: Method[Answer], request: Message, /) -> Answer: ...


def read_parts[Item](send: SendRequest, reader: KeyReader[Item]) -> Generator[list[Item]]:
    """Yield what each response adds to the result; no part is empty. Raise EtcdError."""
    while not reader.is_done:
        try:
            answer = send(method.KV_PAGE, reader.request())
        except EtcdError as error:
            reader.recover(error)
            continue
        if part := reader.take(answer):
            yield part


class KeyHistory:
    """The versions of a key, the newest first. Each loop over it reads them anew, with one request for each."""

    def __init__(self, send: SendRequest, space: Space, key: bytes) -> None:
        self._send = send
        self._space = space
        self._key = key
        self._reader = VersionReader(key)

    def __repr__(self) -> str:
        return describe(self, key=self._key, end=self.end)

    @property
    def end(self) -> HistoryEnd | None:
        """Why there is no older version: "created", "compacted", or the key is "missing". None before the end."""
        return self._reader.end

    def __iter__(self) -> Iterator[KeyValue]:
        self._reader = VersionReader(self._key)
        for (pair,) in read_parts(self._send, self._reader):
            yield self._space.kv(pair)
