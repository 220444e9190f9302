"""Measures a response without building it: it selects the keys as a range does, reads their values, and drops them.

The size is that of the KeyValues which are read from the store. In a transaction, a key that an earlier operation has
deleted does not count, and neither does a value that it has put: the response shares that with the request. Only the
positions of such puts are an estimate: a filter, a sort and a limit see those keys as they were before.

A sort by value holds the values that it has selected so far. So it is also too large if those are, at any time.
"""

from heapq import heappop, heappop_max, heappush, heappush_max

from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import Steps, size_of
from etcdkit.state.mvcc.intervals import Intervals
from etcdkit.state.mvcc.key_value import value_of
from etcdkit.state.mvcc.range_query import RangeQuery
from etcdkit.state.mvcc.read_view import ReadView
from etcdkit.state.mvcc.txn import SHARED_RANGES_MAX, choose_steps, count_values_max, overlaps
from etcdkit.state.mvcc.txn_plan import DELETE_RANGE, PUT, RANGE, Op, TxnPlan


def find_range(op: Op) -> RangeRequest | None:
    """Return the range of the KeyValues that an operation returns; None if it returns none."""
    if op.kind not in (RANGE, PUT, DELETE_RANGE) or not count_values_max(op):
        return None
    request: RangeRequest = op.request
    if op.kind == RANGE:
        return request
    return RangeRequest(key=request.key, range_end=b"" if op.kind == PUT else request.range_end)


def measure_steps(view: ReadView, request: RangeRequest | TxnPlan, enough_bytes: int) -> Steps[int]:
    """Return the size of a response now; stop once it is above `enough_bytes`. Raise Compacted or FutureRev."""
    ops = [Op(RANGE, request)] if isinstance(request, RangeRequest) else (yield from choose_steps(view, request))
    writes, size = _Writes(), 0
    shared: dict[bytes, RangeRequest] = {}  # as in `txn_steps`
    for op in ops:
        read = find_range(op)
        if read is not None and (op.kind != RANGE or read.SerializeToString() not in shared):
            seen = _Writes() if read.revision > 0 else writes
            size += yield from _RangeSize(view, read, seen, enough_bytes - size).steps()
            if size > enough_bytes:
                break
            if op.kind == RANGE and len(shared) < SHARED_RANGES_MAX:
                shared[read.SerializeToString()] = read
        if op.kind in (PUT, DELETE_RANGE):
            key, range_end = op.request.key, b"" if op.kind == PUT else op.request.range_end
            shared = {name: each for name, each in shared.items() if not overlaps(key, range_end, each)}
            writes.add(op)
        view.spend(1 + len(shared) // 16, 0)
        if view.is_slice_full():
            yield
    return size


class _Writes:
    """What the earlier operations of a transaction have changed."""

    def __init__(self) -> None:
        self.put_keys: set[bytes] = set()
        self._deleted = Intervals()
        self._deleted_from: bytes | None = None  # the start of a deletion without an end

    def add(self, op: Op) -> None:
        key = op.request.key
        if op.kind == PUT:
            if not op.request.ignore_value:
                self.put_keys.add(key)
        elif op.request.range_end == b"\0":
            self._deleted_from = min(key, self._deleted_from or key)
        else:
            self._deleted.add(key, op.request.range_end or key + b"\0")

    def drop_deleted(self, keys: list[bytes]) -> list[bytes]:
        if self._deleted_from is not None:
            keys = [key for key in keys if key < self._deleted_from]
        return [key for key in keys if not self._deleted.holds(key)] if self._deleted else keys


class _RangeSize:
    """The measurement of one range."""

    def __init__(self, view: ReadView, request: RangeRequest, writes: _Writes, enough_bytes: int) -> None:
        self._view, self._request, self._writes, self._enough_bytes = view, request, writes, enough_bytes
        self._revision = view.revision_of(request)

    def steps(self) -> Steps[int]:
        request, query = self._request, RangeQuery(self._request)
        drops_keys = 0 < query.limit < self._view.count_walked(request.key, request.range_end, self._revision)
        if drops_keys and not query.needs_values:
            return (yield from self._selection_steps(query))
        unsorted = RangeRequest()
        unsorted.CopyFrom(request)
        unsorted.sort_order, unsorted.sort_target = RangeRequest.NONE, RangeRequest.KEY
        unsorted.keys_only = query.keys_only and not query.needs_values
        size = yield from self._selection_steps(RangeQuery(unsorted))
        # A sort by value begins with these values. To sort needs memory, so that follows only if they fit.
        return (yield from self._value_sort_steps(query)) if drops_keys and size <= self._enough_bytes else size

    def _selection_steps(self, query: RangeQuery) -> Steps[int]:
        view, size = self._view, 0
        for keys in view.walk_keys(self._request.key, self._request.range_end, self._revision, view.slice_kvs):
            matches, ranks = yield from self._match_steps(query, keys)
            size = yield from self._add_steps(size, query.add(matches, ranks), query.keys_only)
            if size > self._enough_bytes or query.is_complete:
                break
            yield from query.merge_steps(view.slice_kvs)
            yield
        selected = (yield from query.sorted_steps(view.slice_kvs)) if query.is_sorted else []
        while selected and size <= self._enough_bytes:
            size = yield from self._add_steps(size, selected[-view.slice_kvs :], query.keys_only)
            del selected[-view.slice_kvs :]
            yield
        return size

    def _value_sort_steps(self, query: RangeQuery) -> Steps[int]:
        """Keep the selection in a heap whose top is dropped next. Of equal values, that is the one of the last key."""
        view, is_descending = self._view, self._request.sort_order == RangeRequest.DESCEND
        push, pop, direction = (heappush, heappop, -1) if is_descending else (heappush_max, heappop_max, 1)
        heap: list[tuple[bytes, int, int]] = []  # value, position, size
        size = count = 0
        for keys in view.walk_keys(self._request.key, self._request.range_end, self._revision, view.slice_kvs):
            matches, _ = yield from self._match_steps(query, keys)
            for kvs in view.read_slices(view.keyspace.index.find_records(matches, self._revision), self._revision):
                for kv in kvs:
                    count += 1
                    push(heap, (value_of(kv), direction * count, len(kv)))
                    size += len(kv) - (pop(heap)[2] if count > query.limit else 0)
                    if size > self._enough_bytes or count == query.fetch_limit:
                        return size
                yield
            yield
        return size

    def _match_steps(self, query: RangeQuery, keys: list[bytes]) -> Steps[tuple[list[bytes], list[int]]]:
        """Return those `keys` that exist and pass the filters, and their ranks."""
        keys = self._writes.drop_deleted(keys)
        if not query.needs_states:
            return self._view.keyspace.index.find_existing(keys, self._revision, len(keys)), []
        states = query.filter((yield from self._view.states_steps(keys, self._revision, True)))
        return [state.key for state in states], query.rank(states)

    def _add_steps(self, size: int, keys: list[bytes], keys_only: bool) -> Steps[int]:
        """Return `size` plus that of the KeyValues of `keys`."""
        if keys_only:
            return size + size_of(keys)
        view, revision = self._view, self._revision
        view.keyspace.check_not_compacted(revision)
        stored = [key for key in keys if key not in self._writes.put_keys]
        for kvs in view.read_slices(view.keyspace.index.find_records(stored, revision), revision):
            size += size_of(kvs)
            if size > self._enough_bytes:
                break
            yield
        return size
