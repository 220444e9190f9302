"""Deletions of many keys, in slices: those of a range or a lease. Readers see all of a deletion or nothing.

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

from collections.abc import Generator, Iterable, Iterator
from heapq import merge
from itertools import islice
from typing import TYPE_CHECKING

from etcdkit.base.varint import encode_varint
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.mvcc.change import Change
from etcdkit.state.mvcc.key_value import delete_event, encode_tombstone, field_prefix
from etcdkit.state.mvcc.reads import end_of, read_records

if TYPE_CHECKING:
    from etcdkit.state.mvcc.store import Store


class Deletion:
    """One deletion. With fewer than `slice_keys` keys it takes one slice."""

    def __init__(self, store: Store, slice_keys: int, first_sub_revision: int = 0) -> None:
        """`first_sub_revision`: the number of changes that a transaction makes before this deletion."""
        self._store = store
        self._slice_keys = slice_keys
        self._first_sub_revision = first_sub_revision
        # As the bucket `key` will have them, in parts: one large dict would stop the loop each time it grows.
        self._tombstones: list[dict[bytes, bytes | None]] = []
        self._count = 0
        self._value_bytes = 0
        self._previous: list[bytes] = []  # the field `prev_kvs` of the answer
        self._changes: list[Change] = []

    def range_steps(self, request: DeleteRangeRequest) -> Generator[None, None, Answer]:
        """Carry out a DeleteRangeRequest that has a `range_end`."""
        store = self._store
        slices = store.index.walk(request.key, end_of(request.range_end), self._slice_keys)
        yield from self.delete_steps(slices, request.prev_kv)
        content = self.write()
        store.counters.deletes += 1
        return Answer(store.finish_revision(), content if len(content) > 1 else b"".join(content))

    def keys_steps(self, keys: Iterable[bytes]) -> Generator[None, None, Answer]:
        """Delete those of `keys` that exist, in sorted order. All of them are read before the first is deleted."""
        runs: list[Iterator[bytes]] = []
        rest = iter(keys)
        while run := sorted(islice(rest, self._slice_keys), reverse=True):
            runs.append(_pop_all(run))
            if len(run) == self._slice_keys:
                yield
        ordered = iter(merge(*runs))
        yield from self.delete_steps(iter(lambda: list(islice(ordered, self._slice_keys)), []), False)
        self.write()
        self._store.counters.deletes += self._count
        return Answer(self._store.finish_revision(), b"")

    # -- the two parts; a transaction calls them itself

    def delete_steps(self, slices: Iterable[list[bytes]], wants_previous: bool) -> Generator[None, None, None]:
        """Put the tombstones into the index."""
        store = self._store
        for keys in slices:
            records = store.index.find_records(keys, None) if wants_previous else []
            self._delete(keys)
            while records:
                stored = read_records(store, records)
                self._previous.append(b"".join([field_prefix(b"\x1a", len(kv)) + kv for kv in stored]))
                records = records[len(stored) :]
                if records:
                    yield
            if len(keys) == self._slice_keys:
                yield

    def write(self) -> list[bytes]:
        """Put the tombstones into the backend; return the answer's content. The revision must end in the same turn."""
        if not self._count:
            return []
        store = self._store
        store.backend.append_records(self._tombstones, self._value_bytes)
        store.finish_deletion(self._count, self._changes)
        return [b"\x10" + encode_varint(self._count), *self._previous]

    def _delete(self, keys: list[bytes]) -> None:
        store = self._store
        part: dict[bytes, bytes | None] = {}
        revision = store.current_revision + 1
        for key in keys:
            if store.index.get(key) is not None:
                store.is_deleting = True
                stored, sub_revision = encode_tombstone(key), self._first_sub_revision + self._count
                part[store.add_tombstone(key, sub_revision)] = stored
                self._count += 1
                self._value_bytes += len(stored)
                # Also without watchers: one may arrive before the last slice. See `Store.take_changes` for the limit.
                if sub_revision <= store.slice_kvs:
                    self._changes.append(Change(key, delete_event(stored, revision), True, revision))
        if part:
            self._tombstones.append(part)


def _pop_all(keys: list[bytes]) -> Iterator[bytes]:
    """Yield the keys from the last to the first, and remove them: to free all at the end would be a pause."""
    while keys:
        yield keys.pop()
