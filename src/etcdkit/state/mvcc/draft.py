"""The pending writes of a transaction: its own later operations must see them before they are made.

    what exists now  +  changed: key -> KeyValue, or None for a key that is deleted

No other write may run meanwhile. The KeyValues here and those that `Store` writes later must be equal, byte for byte.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING, Any

from sortedcontainers import SortedDict

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, PutRequest, RangeRequest
from etcdkit.state.mvcc.key_order import untracked
from etcdkit.state.mvcc.key_value import encode_key_value
from etcdkit.state.mvcc.range_query import RangeQuery, encode_tail
from etcdkit.state.mvcc.reads import end_of, read_records
from etcdkit.storage.schema.buckets import KEY

if TYPE_CHECKING:
    from etcdkit.state.mvcc.store import Store


class Draft:
    """The pending writes of one transaction."""

    def __init__(self, store: Store, slice_kvs: int) -> None:
        self._store = store
        self._slice_kvs = slice_kvs
        self._changed: Any = SortedDict()
        self.writes = 0  # the number of write operations

    def put(self, request: PutRequest) -> None:
        """Record what a put will store."""
        store, key = self._store, request.key
        stored = self._changed[key] if key in self._changed else self._read(key)
        revision = store.current_revision + 1
        old = KeyValue(create_revision=revision) if stored is None else KeyValue.FromString(stored)
        value = old.value if request.ignore_value else request.value
        lease_id = old.lease if request.ignore_lease else request.lease
        self._changed[key] = encode_key_value(key, old.create_revision, revision, old.version + 1, value, lease_id)
        self.writes += 1

    def _read(self, key: bytes) -> bytes | None:
        record = self._store.index.get(key)
        return None if record is None else self._store.backend.get(KEY, record)

    def delete(self, request: DeleteRangeRequest, *, is_last: bool) -> Generator[None, None, list[bytes]]:
        """Return the keys that a delete will find. Record that they are deleted, unless nothing is read after it."""
        keys = yield from self._find_keys(request.key, request.range_end)
        for count, key in enumerate([] if is_last else keys, 1):
            self._changed[key] = None
            if count % self._slice_kvs == 0:
                yield
        self.writes += 1
        return keys

    def touches(self, request: RangeRequest) -> bool:
        """Return whether anything in a range is changed."""
        return next(self._changes_in(request.key, request.range_end), None) is not None

    def range(self, request: RangeRequest) -> Generator[None, None, bytes | list[bytes]]:
        """Answer a range at the newest revision, with the pending writes."""
        self._store.counters.ranges += 1
        keys = yield from self._find_keys(request.key, request.range_end)
        count = len(keys)
        if request.count_only:
            return encode_tail(count, False)
        query = RangeQuery(request)
        if query.fetch_limit:
            del keys[query.fetch_limit :]
        stored: list[bytes] = []
        for at in range(0, len(keys), self._slice_kvs):
            stored += yield from self._read_kvs(keys[at : at + self._slice_kvs])
        return (yield from query.steps(stored, count, self._slice_kvs))

    def _changes_in(self, key: bytes, range_end: bytes) -> Any:
        """Return the changed keys of a range, in order."""
        end = end_of(range_end) if range_end else key + b"\0"
        return iter(()) if end is not None and end <= key else self._changed.irange(key, end, (True, False))

    def _find_keys(self, key: bytes, range_end: bytes) -> Generator[None, None, list[bytes]]:
        """Return the keys that exist in a range, in order."""
        index, changed = self._store.index, self._changed
        found: list[bytes] = [own for own in self._changes_in(key, range_end) if changed[own] is not None]
        if not range_end:
            return found or ([key] if key not in changed and index.get(key) is not None else [])
        has_own, found = bool(found), untracked(found)
        for keys in index.walk(key, end_of(range_end), self._slice_kvs):
            found += [known for known in keys if known not in changed and not index.is_deleted(known)]
            yield
        if has_own:
            found.sort()  # two sorted runs: quick
        return found

    def _read_kvs(self, keys: list[bytes]) -> Generator[None, None, list[bytes]]:
        """Return the KeyValues of keys that exist."""
        changed = self._changed
        records = self._store.index.find_records([key for key in keys if key not in changed], None)
        stored: list[bytes] = []
        while len(stored) < len(records):
            stored += read_records(self._store, records[len(stored) :])
            yield
        unchanged = iter(stored)
        return [changed[key] if key in changed else next(unchanged) for key in keys]
