"""Reads the versions of a key, the newest first.

Each version is read at the revision before the next one, so later writes are not seen, and no version is left out.
History begins anew when a key was deleted.
"""

from typing import Literal

from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.client.keys.reader import KeyReader
from etcdkit.client.rpc.request import range_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

type HistoryEnd = Literal["created", "compacted", "missing"]


class VersionReader(KeyReader[kv_pb2.KeyValue]):
    def __init__(self, key: bytes, revision: int = 0) -> None:
        self._key = key
        self.revision = self.next_revision = revision
        self.end: HistoryEnd | None = None

    def request(self) -> rpc.RangeRequest:
        return range_request(self._key, revision=self.next_revision)

    def take(self, answer: rpc.RangeResponse) -> list[kv_pb2.KeyValue]:
        self.revision = self.revision or answer.header.revision
        if not answer.kvs:
            # A store that was restored without its history may lack versions that it has not marked as compacted.
            self._finish("compacted" if self.done else "missing")
            return []
        pair = answer.kvs[0]
        self.total = self.total or pair.version
        self.done += 1
        self.next_revision = pair.mod_revision - 1
        if pair.version == 1 or self.next_revision == 0:
            self._finish("created")
        return [pair]

    def recover(self, error: EtcdError) -> None:
        if error.text != Compacted.text:
            raise error
        self._finish("compacted")

    def _finish(self, end: HistoryEnd) -> None:
        self.end = end
        self.is_done = True
