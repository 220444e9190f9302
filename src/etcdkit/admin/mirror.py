"""Mirror: copies the keys below a prefix from one cluster to another, and then every change of them.

    base       all keys as they are at one revision, a page at a time, each key by a put
    changes    a watch from the next revision on; each revision becomes one transaction

Rules
  * There is one write at a time, so the destination never has a change without the earlier ones.
  * A revision with more than `changes_max` changes is written in several transactions.
  * If the source is lost, reads and the watch go on at another member, or when it is back. If the destination cannot be
    reached, the write waits. If the connection is lost during a write, the mirror ends: the write may have taken place.
  * Keys that only the destination has are left alone.

Upstream: clientv3/mirror, and etcdctl's make-mirror.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import UNKNOWN, EtcdError
from etcdkit.client.core.watch_cancel import cancel_text
from etcdkit.client.rpc.request import (
    Operation,
    delete_request,
    key_range,
    put_request,
    watch_request,
)
from etcdkit.pb import kv_pb2

if TYPE_CHECKING:
    from etcdkit.client.rpc.client import RpcClient

PAGE_KEYS: Final = 1000


class MirrorJob:
    """One copy. `copied` counts keys and changes; another thread may read it."""

    def __init__(
        self, source: RpcClient, destination: RpcClient, *, prefix: bytes, new_prefix: bytes, changes_max: int
    ) -> None:
        self._source = source
        self._destination = destination
        self._prefix = prefix
        self._new_prefix = new_prefix
        self._changes_max = changes_max
        self.copied = 0

    def run(self, first_revision: int = 0) -> None:
        """Copy until an error ends it, which is raised as EtcdError.

        With a first revision above 1, only the changes from there on are copied.
        """
        if first_revision <= 1:
            first_revision = self._copy_base() + 1
        self._copy_changes(first_revision)

    def _copy_base(self) -> int:
        """Copy all keys; return the revision that they had."""
        key, end = key_range(self._prefix, b"", prefix=True, from_key=False)
        revision = 0
        more = True
        while more:
            page = self._source.kv.get(key, range_end=end, limit=PAGE_KEYS, revision=revision, timeout=None)
            revision = revision or page.header.revision
            for kv in page.kvs:
                self._destination.kv.put(self._new_key(kv), kv.value, timeout=None)
                self.copied += 1
                key = kv.key + b"\0"
            more = page.more
        return revision

    def _copy_changes(self, first_revision: int) -> None:
        request = watch_request(self._prefix, prefix=True, start_revision=first_revision)
        for response in self._source.watch(request):
            if response.canceled:
                raise EtcdError(cancel_text(response), UNKNOWN)
            for changes in self._transactions(response.events):
                self._destination.kv.txn(success=changes, timeout=None)
                self.copied += len(changes)

    def _transactions(self, events: Iterable[kv_pb2.Event]) -> Iterator[list[Operation]]:
        for _, revision in groupby(events, key=lambda event: event.kv.mod_revision):
            changes = [self._change(event) for event in revision]
            size = self._changes_max or len(changes)
            yield from (changes[at : at + size] for at in range(0, len(changes), size))

    def _change(self, event: kv_pb2.Event) -> Operation:
        key = self._new_key(event.kv)
        return delete_request(key) if event.type == kv_pb2.Event.DELETE else put_request(key, event.kv.value)

    def _new_key(self, kv: kv_pb2.KeyValue) -> bytes:
        return self._new_prefix + kv.key.removeprefix(self._prefix)
