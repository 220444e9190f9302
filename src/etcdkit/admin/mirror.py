"""Mirror: copies the keys below a prefix from one cluster to another, and then every change of them.

    check      finds the extra keys: those that only the destination has
    base       all keys as they are at one revision, a page at a time, each key by a put
    changes    a watch from the next revision on; each revision becomes one transaction

Rules
  * There is one write at a time, so the destination never has a change without the earlier ones.
  * A revision with more than `changes_max` changes is written in several transactions.
  * If the source is lost, reads and the watch go on at another member, or when it is back. If the destination cannot be
    reached, the write waits. If the connection is lost during a write, the mirror ends: the write may have taken place.
  * An extra key was deleted at the source while no mirror ran, or belongs to another writer. Only the user knows which,
    so the mirror does not start unless it is told what to do.

Upstream: clientv3/mirror, and etcdctl's make-mirror.
"""

# Only for annotations.
__lazy_modules__ = ["etcdkit.client.rpc.client"]

from collections.abc import Iterable, Iterator
from enum import Enum, auto
from itertools import groupby
from typing import Final

from etcdkit.admin.errors import AdminError
from etcdkit.base.display.key_text import key_text
from etcdkit.base.errors import UNKNOWN, Compacted, EtcdError, FutureRev, PermissionDenied
from etcdkit.client.core.watch_cancel import cancel_text
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.request import (
    ZERO_BYTE,
    Operation,
    delete_request,
    key_range,
    put_request,
    watch_request,
)
from etcdkit.pb import kv_pb2

PAGE_KEYS: Final = 1000


class ExtraKeys(Enum):
    REFUSE = auto()
    PRUNE = auto()
    KEEP = auto()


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

    def run(self, first_revision: int = 0, extra_keys: ExtraKeys = ExtraKeys.REFUSE) -> None:
        """Copy until an error ends it, which is raised as EtcdError. Raise AdminError if it refuses to start.

        With a first revision above 1, only the changes from there on are copied.
        """
        now = self._source.kv.get(self._prefix or ZERO_BYTE, count_only=True, timeout=None).header
        extra = self._find_extra(now.revision)
        if first_revision > 1:  # The changes will delete the keys that the source had before and after the first one.
            revisions = (first_revision - 1, first_revision)
            extra = (key for key in extra if not any(self._has_existed(key, each) for each in revisions))
        if extra_keys is ExtraKeys.PRUNE:
            self._prune(extra, now.revision, now.cluster_id)
        elif extra_keys is ExtraKeys.REFUSE:
            _refuse(extra)
        if first_revision <= 1:
            self._copy_base(now.revision)
            first_revision = now.revision + 1
        self._copy_changes(first_revision)

    def _find_extra(self, revision: int) -> Iterator[bytes]:
        """Walk through both clusters in the order of their keys, so that memory does not grow with them."""
        wanted = map(self._new_key, _read(self._source, self._prefix, revision, keys_only=True))
        next_wanted: bytes | None = b""
        for present in self._list_destination():
            while next_wanted is not None and next_wanted < present:
                next_wanted = next(wanted, None)
            if next_wanted != present:
                yield present

    def _list_destination(self) -> Iterator[bytes]:
        try:
            yield from (kv.key for kv in _read(self._destination, self._new_prefix, 0, keys_only=True))
        except PermissionDenied as error:
            advice = "Let its user read them, or pass --keep-extra"
            raise AdminError(f"cannot look for extra keys in the destination: {error}. {advice}") from error

    def _has_existed(self, new_key: bytes, revision: int) -> bool:
        key = self._prefix + new_key.removeprefix(self._new_prefix)
        try:
            return bool(self._source.kv.get(key, revision=revision, count_only=True, timeout=None).count)
        except Compacted, FutureRev:
            return False

    def _prune(self, extra: Iterator[bytes], revision: int, cluster_id: int) -> None:
        is_source_empty = next(_read(self._source, self._prefix, revision, keys_only=True), None) is None
        if is_source_empty and next(extra, None) is not None:
            raise AdminError(
                "the source has no keys under --prefix, so --prune would empty the destination. Nothing was written. "
                "Check the prefix and the endpoints. If they are right, delete the keys with `etcdctl del`"
            )
        if self._prefix != self._new_prefix and self._prefix.startswith(self._new_prefix):
            header = self._destination.kv.get(self._prefix, count_only=True, timeout=None).header
            if header.cluster_id == cluster_id:
                raise AdminError("--prune could delete the source's own keys: the destination has the same cluster ID")
        for key in extra:
            self._destination.kv.txn(success=[delete_request(key)], timeout=None)
            self.copied += 1

    def _copy_base(self, revision: int) -> None:
        for kv in _read(self._source, self._prefix, revision, keys_only=False):
            self._destination.kv.put(self._new_key(kv), kv.value, timeout=None)
            self.copied += 1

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
            # A revision can delete a key and put it again, but a transaction may name it only once.
            changes = list({event.kv.key: self._change(event) for event in revision}.values())
            size = self._changes_max or len(changes)
            yield from (changes[at : at + size] for at in range(0, len(changes), size))

    def _change(self, event: kv_pb2.Event) -> Operation:
        key = self._new_key(event.kv)
        return delete_request(key) if event.type == kv_pb2.Event.DELETE else put_request(key, event.kv.value)

    def _new_key(self, kv: kv_pb2.KeyValue) -> bytes:
        return self._new_prefix + kv.key.removeprefix(self._prefix)


def _read(client: RpcClient, prefix: bytes, revision: int, *, keys_only: bool) -> Iterator[kv_pb2.KeyValue]:
    """Yield the keys below a prefix in their order. With revision 0, each page has the newest ones."""
    key, end = key_range(prefix, b"", prefix=True, from_key=False)
    while True:
        page = client.kv.get(key, range_end=end, limit=PAGE_KEYS, revision=revision, keys_only=keys_only, timeout=None)
        yield from page.kvs
        if not page.more:
            return
        key = page.kvs[-1].key + ZERO_BYTE


def _refuse(extra: Iterator[bytes]) -> None:
    if (first := next(extra, None)) is not None:
        raise AdminError(
            f"the destination has keys that the source lacks: {1 + sum(1 for _ in extra)}, such as {key_text(first)}. "
            "Nothing was written. Pass --prune to delete them, or --keep-extra to keep them"
        )
