"""Selects the keys of a range by the options of its RangeRequest: filters, sort and limit.

The query gets the range in slices, in the order of the keys. An item stands for one key; the caller decides what it is.
The query keeps only items that may still be in the response, and no values unless it sorts by them.

Count is the number of keys in the range, before filters and limit. Filters and sorting come before the limit. A sort
target other than the key with order NONE sorts ascending; without filters it sorts only one key more than the limit, as
etcd does. Equal elements keep the order of their keys.

Upstream: etcdserver/apply.go, applierV3backend.Range.
"""

from __future__ import annotations

from heapq import heappop, heappush
from typing import Any, Final

from etcdkit.base.varint import encode_varint
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import SLICE_BYTES, Steps
from etcdkit.state.mvcc.tags import RANGE_COUNT, RANGE_MORE

_NONE: Final = RangeRequest.NONE
_ASCEND: Final = RangeRequest.ASCEND
_DESCEND: Final = RangeRequest.DESCEND
_KEY: Final = RangeRequest.KEY
_SORT_FIELDS: Final[dict[int, str]] = {
    RangeRequest.VERSION: "version",
    RangeRequest.CREATE: "create_revision",
    RangeRequest.MOD: "mod_revision",
    RangeRequest.VALUE: "value",
}
_MORE: Final = RANGE_MORE + encode_varint(True)


class RangeQuery:
    """The options of one RangeRequest, and the selection so far."""

    def __init__(self, request: RangeRequest) -> None:
        order: int = request.sort_order
        target: int = request.sort_target
        self.limit: int = max(request.limit, 0)  # 0: no limit
        self.keys_only: bool = request.keys_only
        self._request = request
        self._is_filtered = has_filters(request)
        self._is_descending: bool = order == _DESCEND
        # An unknown order or target sorts nothing.
        self._sort_field = _SORT_FIELDS.get(target, "") if order in (_NONE, _ASCEND, _DESCEND) else ""
        self._is_reversed: bool = self._is_descending and target == _KEY
        self.is_sorted = self._is_reversed or self._sort_field != ""
        self.needs_kvs = self._is_filtered or self._sort_field != ""
        self.needs_values = self._sort_field == "value"
        ends_early = not self.is_sorted or (order == _NONE and not self._is_filtered)
        # One match more than the limit shows that there are more. 0: the whole range is needed.
        self._matches_max = self.limit + 1 if self.limit and ends_early else 0
        self.seen = 0
        self._matches = 0
        self._backwards: list[bytes] = []  # the selection, its last item first
        self._heap: list[Any] = []  # (rank, -position, size of the rank, item); the top comes last in the response

    @property
    def fetch_limit(self) -> int:
        """How many keys decide the response; 0 if that may be all."""
        return 0 if self._is_filtered else self._matches_max

    @property
    def is_complete(self) -> bool:
        """Whether the rest of the range cannot change the selection."""
        return 0 < self._matches_max <= self._matches

    @property
    def has_more(self) -> bool:
        return 0 < self.limit < self._matches

    def add(self, items: list[bytes], kvs: list[bytes]) -> list[bytes]:
        """Take the next items, and their KeyValues if it `needs_kvs`. Return those that come next in the response.

        If it `is_sorted`, that is known only at the end: see `sorted_steps`.
        """
        self.seen += len(items)
        if self._sort_field:
            for at, item in enumerate(items):
                self._rank(item, KeyValue.FromString(kvs[at]))
            return []
        if self._is_filtered:
            items = [item for at, item in enumerate(items) if self._passes(KeyValue.FromString(kvs[at]))]
        room = max(self.limit - self._matches, 0)
        self._matches += len(items)
        if not self._is_reversed:
            return items[:room] if self.has_more else items
        self._backwards += items
        if self.has_more:
            del self._backwards[: -self.limit]
        return []

    def sorted_steps(self, slice_kvs: int) -> Steps[list[bytes]]:
        """Return the selection of a query that `is_sorted`, its last item first."""
        work_bytes = 0
        while self._heap:
            _, _, size, item = heappop(self._heap)
            self._backwards.append(item)
            work_bytes += SLICE_BYTES // slice_kvs + size
            if work_bytes > SLICE_BYTES:
                work_bytes = 0
                yield
        return self._backwards

    def _rank(self, item: bytes, kv: KeyValue) -> None:
        if self.is_complete or (self._is_filtered and not self._passes(kv)):
            return
        self._matches += 1
        rank: Any = getattr(kv, self._sort_field)
        size = len(rank) if self.needs_values else 0
        if not self._is_descending:
            rank = _Inverted(rank) if self.needs_values else -rank
        heappush(self._heap, (rank, -self._matches, size, item))
        if self.has_more:
            heappop(self._heap)

    def _passes(self, kv: KeyValue) -> bool:
        request = self._request
        return not (
            (request.max_mod_revision and kv.mod_revision > request.max_mod_revision)
            or (request.min_mod_revision and kv.mod_revision < request.min_mod_revision)
            or (request.max_create_revision and kv.create_revision > request.max_create_revision)
            or (request.min_create_revision and kv.create_revision < request.min_create_revision)
        )


class _Inverted:
    """A value in the opposite order: heapq keeps only the smallest on top."""

    def __init__(self, value: bytes) -> None:
        self.value = value

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Inverted) and self.value == other.value

    def __lt__(self, other: _Inverted) -> bool:
        return self.value > other.value


def has_filters(request: RangeRequest) -> bool:
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def encode_tail(count: int, more: bool) -> bytes:
    """Return the fields after the kvs of a RangeResponse."""
    tail = RANGE_COUNT + encode_varint(count) if count else b""
    return _MORE + tail if more else tail
