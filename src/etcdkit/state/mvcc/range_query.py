"""Applies the options of a RangeRequest (filters, sort, limit, keys_only) to KeyValues, and encodes the response.

Count is the number of keys in the range, before filters and limit. Filters and sorting come before the limit. A sort
target other than the key with order NONE sorts ascending, but after the limit, as etcd does. Equal elements keep the
order of their keys.

Upstream: etcdserver/apply.go, applierV3backend.Range.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import merge
from operator import attrgetter, itemgetter
from typing import Any, Final

from etcdkit.base.varint import encode_varint
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import SLICE_BYTES, SLICE_KVS, Content, Steps, pack
from etcdkit.state.mvcc.key_value import add_kvs, without_value
from etcdkit.state.mvcc.tags import RANGE_COUNT, RANGE_KVS, RANGE_MORE

_NONE: Final = RangeRequest.NONE
_ASCEND: Final = RangeRequest.ASCEND
_DESCEND: Final = RangeRequest.DESCEND
_KEY: Final = RangeRequest.KEY
_SORT_KEYS: Final[dict[int, Any]] = {
    RangeRequest.KEY: attrgetter("key"),
    RangeRequest.VERSION: attrgetter("version"),
    RangeRequest.CREATE: attrgetter("create_revision"),
    RangeRequest.MOD: attrgetter("mod_revision"),
    RangeRequest.VALUE: attrgetter("value"),
}
_MORE: Final = RANGE_MORE + encode_varint(True)

_first: Final = itemgetter(0)
_second: Final = itemgetter(1)


class RangeQuery:
    """The options of one RangeRequest."""

    __slots__ = ("limit", "is_filtered", "order", "target", "keys_only", "_drops_lease", "_request")

    def __init__(self, request: RangeRequest, keys_only_drops_lease: bool = False) -> None:
        self._request = request
        self.limit = request.limit if request.limit > 0 else 0  # 0: no limit
        self.is_filtered = has_filters(request)
        self.order: int = request.sort_order
        self.target: int = request.sort_target
        self.keys_only = request.keys_only
        self._drops_lease = keys_only_drops_lease and self.target != RangeRequest.VALUE

    @property
    def fetch_limit(self) -> int:
        """How many KeyValues to find: one more than the limit shows whether there are more. 0: all."""
        return self.limit + 1 if self.limit and not self.is_filtered and self.order == _NONE else 0

    def steps(self, stored: list[bytes], count: int, slice_kvs: int = SLICE_KVS) -> Steps[Content]:
        """Encode the response, yielding between slices."""
        if self.is_filtered:
            kept: list[bytes] = []
            for number, part in enumerate(_light_slices(stored, slice_kvs)):
                if number:
                    yield
                kept += [kv for kv in part if self._passes(KeyValue.FromString(kv))]
            stored = kept
        if self.order != _NONE or self.target != _KEY:
            stored = yield from self._sort(stored, slice_kvs)
        more = 0 < self.limit < len(stored)
        if more:
            del stored[self.limit :]
        pieces: list[bytes] = []
        if self.keys_only:
            for part in _light_slices(stored, slice_kvs):
                if pieces:
                    yield
                add_kvs(pieces, RANGE_KVS, [without_value(kv, self._drops_lease) for kv in part])
        else:
            at = 0
            while at < len(stored):
                if at:
                    yield
                add_kvs(pieces, RANGE_KVS, stored[at : at + slice_kvs])
                at += slice_kvs
        pieces.append(encode_tail(count, more))
        return pack(pieces)

    def _passes(self, kv: KeyValue) -> bool:
        request = self._request
        return not (
            (request.max_mod_revision and kv.mod_revision > request.max_mod_revision)
            or (request.min_mod_revision and kv.mod_revision < request.min_mod_revision)
            or (request.max_create_revision and kv.create_revision > request.max_create_revision)
            or (request.min_create_revision and kv.create_revision < request.min_create_revision)
        )

    def _sort(self, stored: list[bytes], slice_kvs: int) -> Steps[list[bytes]]:
        """Sort in runs, then merge them: no single step grows with the range."""
        by = _SORT_KEYS.get(self.target)
        is_unknown = self.order not in (_NONE, _ASCEND, _DESCEND)
        if by is None or is_unknown or (self.target == _KEY and self.order != _DESCEND):
            return stored
        if self.target == _KEY:
            stored.reverse()
            return stored
        is_reverse = self.order == _DESCEND
        runs: list[list[tuple[Any, bytes]]] = []
        for part in _light_slices(stored, slice_kvs):
            if runs:
                yield
            run = sorted([(by(KeyValue.FromString(kv)), kv) for kv in part], key=_first, reverse=is_reverse)
            runs.append(run[: self.limit + 1] if self.limit else run)  # the answer needs no more of one run
        if len(runs) == 1:
            return [kv for _, kv in runs[0]]
        merged: Iterable[tuple[Any, bytes]] = iter(merge(*runs, key=_first, reverse=is_reverse))
        result: list[bytes] = []
        for part in _light_slices(map(_second, merged), slice_kvs):
            yield
            result += part
        return result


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


def _light_slices(stored: Iterable[bytes], slice_kvs: int) -> Iterator[list[bytes]]:
    """Yield slices that also end if values are large: for KeyValues that are parsed or compared."""
    part: list[bytes] = []
    size = 0
    for kv in stored:
        part.append(kv)
        size += len(kv)
        if len(part) == slice_kvs or size > SLICE_BYTES:
            yield part
            part, size = [], 0
    if part:
        yield part
