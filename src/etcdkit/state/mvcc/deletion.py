"""Deletions of many keys, in slices: those of a range, or of a lease. Readers see all of a deletion or nothing.

    each slice       tombstones of the next revision go into the index; the keys are detached from their leases
    the last slice   all tombstones go into the backend, and their revision becomes the current one

Rules
  * Meanwhile `Store.is_deleting` is set: reads search the histories for the current revision, and so skip the
    tombstones. No other write may run. Compaction may, because it leaves alone what is newer than its revision.
  * The backend gets nothing before the last slice: commits, exports and hashes go on, and a crash leaves nothing.
  * Permissions for a lease may already be checked against fewer keys: the deletion is committed by then.
  * A deletion that has begun must be finished, unless the whole store is restored.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from heapq import merge
from itertools import islice
from typing import TYPE_CHECKING

from etcdkit.base.varint import encode_varint
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.mvcc.change import Change
from etcdkit.state.mvcc.key_value import delete_event, encode_tombstone, field_prefix, key_of
from etcdkit.state.mvcc.reads import end_of, read_records
from etcdkit.storage.schema.buckets import KEY

if TYPE_CHECKING:
    from etcdkit.state.mvcc.store import Store


class Deletion:
    """One deletion. With fewer than `slice_keys` keys it takes one slice."""

    def __init__(self, store: Store, slice_keys: int) -> None:
        self._store = store
        self._slice_keys = slice_keys
        self._tombstones: dict[bytes, bytes] = {}  # as the bucket `key` will have them
        self._value_bytes = 0

    def range_steps(self, request: DeleteRangeRequest) -> Generator[None, None, Answer]:
        """Carry out a DeleteRangeRequest that has a `range_end`."""
        store = self._store
        previous: list[bytes] = []
        for known in store.index.walk(request.key, end_of(request.range_end), self._slice_keys):
            records = store.index.find_records(known, None) if request.prev_kv else []
            self._delete(known)
            while records:
                stored = read_records(store, records)
                previous.append(b"".join([field_prefix(b"\x1a", len(kv)) + kv for kv in stored]))
                records = records[len(stored) :]
                if records:
                    yield
            if len(known) == self._slice_keys:
                yield
        yield from self._finish()
        store.counters.deletes += 1
        count = b"\x10" + encode_varint(len(self._tombstones)) if self._tombstones else b""
        return Answer(store.current_revision, [count, *previous] if previous else count)

    def keys_steps(self, keys: Iterable[bytes]) -> Generator[None, None, Answer]:
        """Delete those of `keys` that exist, in sorted order. All of them are read before the first is deleted."""
        runs: list[list[bytes]] = []
        rest = iter(keys)
        while run := sorted(islice(rest, self._slice_keys)):
            runs.append(run)
            if len(run) == self._slice_keys:
                yield
        ordered = iter(merge(*runs))
        while part := list(islice(ordered, self._slice_keys)):
            self._delete(part)
            if len(part) == self._slice_keys:
                yield
        yield from self._finish()
        self._store.counters.deletes += len(self._tombstones)
        return Answer(self._store.current_revision, b"")

    def _delete(self, keys: list[bytes]) -> None:
        store = self._store
        for key in keys:
            if store.index.get(key) is not None:
                store.is_deleting = True
                stored = encode_tombstone(key)
                self._tombstones[store.add_tombstone(key, len(self._tombstones))] = stored
                self._value_bytes += len(stored)

    def _finish(self) -> Generator[None, None, None]:
        store = self._store
        if not self._tombstones:
            return
        revision = store.current_revision + 1
        changes: list[Change] = []
        # Not earlier: the first watcher may have come in between.
        if store.record_changes:
            for stored in self._tombstones.values():
                changes.append(Change(key_of(stored), delete_event(stored, revision), True, revision))
                if len(changes) % self._slice_keys == 0:
                    yield
        store.backend.put_many(KEY, self._tombstones, self._value_bytes)
        store.finish_deletion(changes)
