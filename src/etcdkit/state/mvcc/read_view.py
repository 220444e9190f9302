"""The read view: the keys at one revision. Every read of a request goes through one.

A view sees exactly the records up to its revision, even if more is written meanwhile, and while a write transaction
has newer ones in the index (`Index.bound_of`). If compaction passes that revision and nothing holds it, the view raises
Compacted. It never returns a part.

A range is a generator that yields only if more than a slice of work is left. So a small range is answered by the
first step. Only `get` has a path of its own.

A range needs memory for its response, not for what it skips: it selects keys by what the index knows, and then reads
the values of the selected ones. A record that is read for another reason is dropped after its slice.

Upstream: mvcc.TxnRead; mvcc/kvstore_txn.go, rangeKeys.
"""

from collections.abc import Iterator
from typing import Final

from etcdkit.base.errors import Compacted, EtcdError, FutureRev
from etcdkit.base.invariant import StorageError
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc import key_history
from etcdkit.state.mvcc.answer import JOINED_BYTES, SLICE_BYTES, Content, Steps, pack, run_steps, size_of
from etcdkit.state.mvcc.index import shard_of
from etcdkit.state.mvcc.key_history import History
from etcdkit.state.mvcc.key_state import KvState, parse_state
from etcdkit.state.mvcc.key_value import add_kvs, kvs_prefix, value_of
from etcdkit.state.mvcc.keyspace import Keyspace
from etcdkit.state.mvcc.range_query import RangeQuery, encode_tail, has_filters
from etcdkit.state.mvcc.tags import RANGE_KVS
from etcdkit.storage.schema.buckets import KEY

_COUNT_OF_ONE: Final = encode_tail(1, False)
_SORT_BY_VALUE: Final = RangeRequest.VALUE


class ReadView:
    """Reads at `revision`, or at an older one that a request names."""

    def __init__(self, keyspace: Keyspace, slice_kvs: int) -> None:
        self.keyspace: Final = keyspace
        self.slice_kvs: Final = slice_kvs
        self.revision = keyspace.current_revision
        self._work = 0  # in this slice, in keys

    def end(self) -> int:
        """End the request; return the revision of its response."""
        return self.revision

    # -- ranges

    def get(self, key: bytes) -> Content:
        """Answer a RangeRequest for one key without options."""
        self.keyspace.counters.ranges += 1
        record = self.find(key)
        if record is None:
            return b""
        kv = self.read(record)
        prefix = kvs_prefix(len(kv))
        return prefix + kv + _COUNT_OF_ONE if len(kv) < JOINED_BYTES else [prefix, kv, _COUNT_OF_ONE]

    def range(self, request: RangeRequest) -> Content:
        """Answer a RangeRequest at once, however long it takes."""
        has_options = request.range_end or request.keys_only or request.count_only or has_filters(request)
        if has_options or request.revision > 0:  # sort and limit change nothing for one key
            return run_steps(self.range_steps(request))
        return self.get(request.key)

    def range_steps(self, request: RangeRequest) -> Steps[Content]:
        """Answer a RangeRequest, yielding between slices."""
        revision = self.revision_of(request)
        content: Content
        if request.count_only:
            content = encode_tail((yield from self.count_steps(request.key, request.range_end, revision)), False)
        else:
            content = yield from self._query_steps(request, revision)
        self.keyspace.counters.ranges += 1  # at the end: one that is started again counts once
        return content

    def _query_steps(self, request: RangeRequest, revision: int) -> Steps[Content]:
        key, range_end = request.key, request.range_end
        query = RangeQuery(request)
        drops_lease = self.keyspace.keys_only_drops_lease and request.sort_target != _SORT_BY_VALUE
        step = min(query.fetch_limit or self.slice_kvs, self.slice_kvs)
        if step != query.fetch_limit and self.count_walked(key, range_end, revision) > step:
            yield  # before any work: the caller may let a large range wait, and start it again
        pieces: list[bytes] = []
        for keys in self.walk_keys(key, range_end, revision, step, self.slice_kvs):
            items = yield from self._select_steps(
                query, self._drop_unneeded(query, keys, revision), revision, drops_lease
            )
            if items:
                add_kvs(pieces, RANGE_KVS, items if query.keys_only else (yield from self.read_steps(items, revision)))
            if query.is_complete:
                break
            if len(keys) >= step and self.is_slice_full():  # fewer keys are the last ones
                yield
        count = (yield from self.count_steps(key, range_end, revision)) if query.is_complete else query.seen
        backwards = (yield from query.sorted_steps(self.slice_kvs)) if query.is_sorted else []
        while backwards:
            items = backwards[-self.slice_kvs :][::-1]
            del backwards[-self.slice_kvs :]
            add_kvs(pieces, RANGE_KVS, items if query.keys_only else (yield from self.read_steps(items, revision)))
            if backwards:
                yield
        pieces.append(encode_tail(count, query.has_more))
        return pack(pieces)

    def _drop_unneeded(self, query: RangeQuery, keys: list[bytes], revision: int) -> list[bytes]:
        """Drop keys that cannot be in the response, if that is cheaper than to give them to the query."""
        index = self.keyspace.index
        if index.bound_of(revision) is None or not (query.needs_states or query.needs_values):
            return keys
        if 0 < query.fetch_limit < len(keys):  # the walk takes longer steps, because it has met deleted keys
            return index.find_existing(keys, revision, query.fetch_limit - query.seen)
        # These queries look at a deleted key several times. One more pass pays if a quarter of the keys are deleted.
        if 4 * index.dead.count(keys[0], keys[-1]) > len(keys):
            return index.find_existing(keys, revision, len(keys))
        return keys

    def _select_steps(
        self, query: RangeQuery, keys: list[bytes], revision: int, drops_lease: bool
    ) -> Steps[list[bytes]]:
        """Give keys to the query; return what it selects: records, or for keys_only the finished KeyValues."""
        index = self.keyspace.index
        states: list[KvState] = []
        if query.needs_states:
            states = query.filter((yield from self.states_steps(keys, revision, drops_lease or not query.keys_only)))
            if query.needs_values or not query.keys_only:
                keys = [state.key for state in states]
        if query.needs_values:
            yield from self._rank_values_steps(query, index.find_records(keys, revision), states, revision)
            return []
        items = (yield from _encode_steps(states)) if query.keys_only else index.find_records(keys, revision)
        if query.keys_only and not (query.limit and query.is_sorted):  # otherwise most of them may be dropped
            self.keyspace.counters.listed_bytes += size_of(items)
        items = query.add(items, query.rank(states))
        if query.is_sorted:
            yield from query.merge_steps(self.slice_kvs)
        return items

    def _rank_values_steps(
        self, query: RangeQuery, records: list[bytes], states: list[KvState], revision: int
    ) -> Steps[None]:
        at = 0
        for stored in self.read_slices(records, revision):
            for kvs in _split(stored):
                end = at + len(kvs)
                items = [state.encode() for state in states[at:end]] if query.keys_only else records[at:end]
                query.add(items, [value_of(kv) for kv in kvs])
                yield from query.merge_steps(self.slice_kvs)
                at = end
                if at < len(records):
                    yield

    def count_steps(self, key: bytes, range_end: bytes, revision: int) -> Steps[int]:
        """Count the keys of a range, without a walk if that is possible."""
        self.keyspace.check_not_compacted(revision)
        count = self.keyspace.index.find_count(key, end_of(range_end), revision) if range_end else None
        if count is None:
            count = 0
            for found in self.walk(key, range_end, revision, self.slice_kvs):
                count += len(found)
                if self.is_slice_full():
                    yield
        return count

    def revision_of(self, request: RangeRequest) -> int:
        """Return the revision at which a range reads. Raise FutureRev or Compacted."""
        revision: int = request.revision
        if revision <= 0:
            return self.revision
        try:
            self.check_revision(revision)
        except EtcdError:
            self.keyspace.counters.ranges += 1  # etcd counts those that fail, too
            raise
        return revision

    def check_revision(self, revision: int) -> None:
        """Raise FutureRev or Compacted if a request may not name `revision`."""
        if revision > self.revision:
            raise FutureRev
        if revision < self.keyspace.compact_revision:
            raise Compacted

    # -- records

    def find(self, key: bytes) -> bytes | None:
        """Return the record of a key; None if it does not exist."""
        self.keyspace.check_not_compacted(self.revision)
        return self.keyspace.index.get(key, self.revision)

    def walk_keys(
        self, key: bytes, range_end: bytes, revision: int, step: int, step_max: int = 0
    ) -> Iterator[list[bytes]]:
        """Yield the keys that a range may have at `revision`, in pieces as `Index.walk` does."""
        index = self.keyspace.index
        if range_end:
            for keys in index.walk(key, end_of(range_end), step, step_max, revision):
                self.keyspace.check_not_compacted(revision)
                self.spend(len(keys), 0)
                yield keys
        # A walk also ends if compaction has removed all remaining keys.
        self.keyspace.check_not_compacted(revision)
        if not range_end and index.get(key, revision) is not None:
            yield [key]

    def count_walked(self, key: bytes, range_end: bytes, revision: int) -> int:
        """Return about how many keys `walk_keys` yields."""
        return self.keyspace.index.count_walked(key, end_of(range_end), revision) if range_end else 1

    def walk(self, key: bytes, range_end: bytes, revision: int, step: int) -> Iterator[list[bytes]]:
        """Yield the records of a range at `revision`, of `step` keys at a time; a list may be empty."""
        for keys in self.walk_keys(key, range_end, revision, step):
            yield self.keyspace.index.find_records(keys, revision)

    def read(self, record: bytes) -> bytes:
        """Return the KeyValue of a record that the index knows."""
        stored = self.keyspace.backend.get(KEY, record)
        if stored is None:
            raise _missing(record)
        self.spend(0, len(stored))
        return stored

    def read_some(self, records: list[bytes], revision: int) -> list[bytes]:
        """Return the KeyValues of the first of `records`: at least one, and as many as one slice may copy."""
        self.keyspace.check_not_compacted(revision)
        stored = self.keyspace.backend.get_records(records)
        size = 0
        for at, kv in enumerate(stored):
            if kv is None:
                raise _missing(records[at])
            size += len(kv)
        self.spend(0, size)
        return stored  # type: ignore[return-value]

    def read_steps(self, records: list[bytes], revision: int) -> Steps[list[bytes]]:
        """Return the KeyValues of all `records`."""
        stored: list[bytes] = []
        for some in self.read_slices(records, revision):
            stored += some
            self.keyspace.counters.listed_bytes += size_of(some)
            if len(stored) < len(records):
                yield
        return stored

    def read_slices(self, records: list[bytes], revision: int) -> Iterator[list[bytes]]:
        """Yield the KeyValues of all `records`, as many at a time as one slice may copy."""
        at, count = 0, self.slice_kvs
        while at < len(records):
            some = self.read_some(records[at : at + count], revision)
            at += len(some)
            count = min(2 * len(some), self.slice_kvs)  # the cache looks at all records that it is asked for
            yield some

    # -- KeyValues without values

    def keys_only_steps(self, keys: list[bytes], revision: int, drops_lease: bool) -> Steps[list[bytes]]:
        """Return the KeyValues of those `keys` that exist at `revision`, without their values."""
        return (yield from _encode_steps((yield from self.states_steps(keys, revision, drops_lease))))

    def states_steps(self, keys: list[bytes], revision: int, drops_lease: bool) -> Steps[list[KvState]]:
        """Return the states of those `keys` that exist at `revision`."""
        self.keyspace.check_not_compacted(revision)
        states, gaps = self._find_states(keys, revision, drops_lease)
        if not gaps:
            return states
        records = self.keyspace.index.find_records([states[at].key for at in gaps], revision)
        filled = 0
        for some in self.read_slices(records, revision):
            for stored in some:
                states[gaps[filled]] = parse_state(records[filled], stored, drops_lease)
                filled += 1
            if filled < len(gaps):
                yield
        return states

    def _find_states(self, keys: list[bytes], revision: int, drops_lease: bool) -> tuple[list[KvState], list[int]]:
        """Also return where a state has only its key, because it has changed since: memory has only the newest one."""
        index = self.keyspace.index
        # In a loop of their own, the cache misses of the look-ups overlap.
        histories = [shard_of(index.histories, key).get(key) for key in keys]
        states: list[KvState] = []
        gaps: list[int] = []
        for at, key in enumerate(keys):
            state = self._find_newest(key, histories[at], drops_lease)
            if state is not None and state.modified <= revision:
                states.append(state)
            elif index.get(key, revision) is not None:
                gaps.append(len(states))
                states.append(KvState(key, 0, 0, 0, 0))
        return states, gaps

    def _find_newest(self, key: bytes, history: History | None, drops_lease: bool) -> KvState | None:
        if history is None or key_history.is_deleted(history):
            return None
        created, modified, version = key_history.describe_newest(history)
        lease_id = 0 if drops_lease else shard_of(self.keyspace.lease_of, key).get(key, 0)
        return KvState(key, created, modified, version, lease_id)

    # -- slices

    def spend(self, kvs: int, size: int) -> None:
        """Count work: `kvs` keys were looked at, and `size` bytes were read."""
        self._work += kvs + size * self.slice_kvs // SLICE_BYTES

    def is_slice_full(self) -> bool:
        """Return whether it is time to yield. Then the next slice begins."""
        if self._work < self.slice_kvs:
            return False
        self._work = 0
        return True


def end_of(range_end: bytes) -> bytes | None:
    """Return the end of a range: "\\0" stands for no end."""
    return None if range_end == b"\0" else range_end


def _encode_steps(states: list[KvState]) -> Steps[list[bytes]]:
    """Return KeyValues without values. Keys can be as large as values, so that may take several slices."""
    kvs: list[bytes] = []
    size = 0
    for state in states:
        if size > SLICE_BYTES:
            size = 0
            yield
        kvs.append(state.encode())
        size += len(state.key)
    return kvs


def _split(kvs: list[bytes]) -> list[list[bytes]]:
    """Return parts that each fit in a slice."""
    parts: list[list[bytes]] = []
    start = size = 0
    for at, kv in enumerate(kvs):
        size += len(kv)
        if size > SLICE_BYTES or at == len(kvs) - 1:
            parts.append(kvs[start : at + 1])
            start, size = at + 1, 0
    return parts


def _missing(record: bytes) -> StorageError:
    return StorageError(f"the index knows revision {record!r}, the backend does not")
