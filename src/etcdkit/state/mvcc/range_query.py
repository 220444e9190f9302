"""Selects the keys of a range by the options of its RangeRequest: filters, sort and limit.

The query gets the range in slices, in the order of the keys. An item stands for one key; the caller decides what it is.
The query keeps only items that may still be in the response, and no values unless it sorts by them.

Count is the number of keys in the range, before filters and limit. Filters and sorting come before the limit. A sort
target other than the key with order NONE sorts ascending; without filters it sorts only one key more than the limit, as
etcd does. Equal elements keep the order of their keys.

Upstream: etcdserver/apply.go, applierV3backend.Range.
"""

from typing import Any, Final

from etcdkit.base.varint import encode_varint
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import Steps
from etcdkit.state.mvcc.key_state import KvState
from etcdkit.state.mvcc.ranking import Ranking
from etcdkit.state.mvcc.tags import RANGE_COUNT, RANGE_MORE

_NONE: Final = RangeRequest.NONE
_ASCEND: Final = RangeRequest.ASCEND
_DESCEND: Final = RangeRequest.DESCEND
_KEY: Final = RangeRequest.KEY
_VERSION: Final = RangeRequest.VERSION
_CREATE: Final = RangeRequest.CREATE
_MOD: Final = RangeRequest.MOD
_VALUE: Final = RangeRequest.VALUE
_MORE: Final = RANGE_MORE + encode_varint(True)


class RangeQuery:
    """The options of one RangeRequest, and the selection so far."""

    def __init__(self, request: RangeRequest) -> None:
        order: int = request.sort_order
        target: int = request.sort_target
        self.limit: int = max(request.limit, 0)  # 0: no limit
        self.keys_only: bool = request.keys_only
        self._target = target
        self._is_filtered = has_filters(request)
        # 0: no bound.
        self._modified_min: int = request.min_mod_revision if self._is_filtered else 0
        self._modified_max: int = request.max_mod_revision if self._is_filtered else 0
        self._created_min: int = request.min_create_revision if self._is_filtered else 0
        self._created_max: int = request.max_create_revision if self._is_filtered else 0
        # An unknown order or target sorts nothing.
        is_ranked = target in (_VERSION, _CREATE, _MOD, _VALUE) and order in (_NONE, _ASCEND, _DESCEND)
        self._ranking = Ranking(self.limit, order == _DESCEND) if is_ranked else None
        self._is_reversed: bool = order == _DESCEND and target == _KEY
        self.is_sorted = self._is_reversed or is_ranked
        self.needs_values: bool = is_ranked and target == _VALUE
        self.needs_states = self.keys_only or self._is_filtered or (is_ranked and not self.needs_values)
        ends_early = not self.is_sorted or (order == _NONE and not self._is_filtered)
        # One match more than the limit shows that there are more. 0: the whole range is needed.
        self._matches_max = self.limit + 1 if self.limit and ends_early else 0
        self.seen = 0
        self._matches = 0
        self._backwards: list[bytes] = []  # the selection of a reversed query, its last item first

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

    def filter(self, states: list[KvState]) -> list[KvState]:
        """Take the states of the next keys, if it `needs_states`. Return those that must be given to `add`."""
        if not self._is_filtered:
            return states
        passed = [state for state in states if self._passes(state)]
        self.seen += len(states) - len(passed)
        return passed

    def rank(self, states: list[KvState]) -> list[int]:
        """Return the numbers by which these keys are sorted, if there are any."""
        if self._target == _MOD:
            return [state.modified for state in states]
        if self._target == _CREATE:
            return [state.created for state in states]
        return [state.version for state in states] if self._target == _VERSION else []

    def add(self, items: list[bytes], ranks: list[Any]) -> list[bytes]:
        """Take the next items, with their values or the result of `rank`. Return those that come next in the response.

        If it `is_sorted`, that is known only at the end: `merge_steps` should follow, and at last `sorted_steps`.
        """
        self.seen += len(items)
        if self._ranking is not None:
            if self._matches_max:
                items = items[: self._matches_max - self._matches]
            self._matches += len(items)
            self._ranking.add(items, ranks)
            return []
        room = max(self.limit - self._matches, 0)
        self._matches += len(items)
        if not self._is_reversed:
            return items[:room] if self.has_more else items
        self._backwards += items
        if self.has_more:
            del self._backwards[: -self.limit]
        return []

    def merge_steps(self, slice_kvs: int) -> Steps[None]:
        """Drop items that cannot be in the response any more."""
        if self._ranking is not None:
            yield from self._ranking.merge_steps(slice_kvs)

    def sorted_steps(self, slice_kvs: int) -> Steps[list[bytes]]:
        """Return the selection of a query that `is_sorted`, its last item first."""
        return self._backwards if self._ranking is None else (yield from self._ranking.take_steps(slice_kvs))

    def _passes(self, state: KvState) -> bool:
        return not (
            (self._modified_max != 0 and state.modified > self._modified_max)
            or state.modified < self._modified_min
            or (self._created_max != 0 and state.created > self._created_max)
            or state.created < self._created_min
        )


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
