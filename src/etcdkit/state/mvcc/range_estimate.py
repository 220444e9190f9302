"""Estimates the work and the response of a range without reading it. The result may be far off in both directions."""

from typing import Final

from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.range_chunks import KEY_FIELDS_BYTES_MAX
from etcdkit.state.mvcc.range_query import RangeQuery
from etcdkit.state.mvcc.read_view import ReadView, end_of

# Of so many keys, the first or the last one that exists stands for all: whichever is smaller.
SAMPLED_KEYS: Final = 16


def estimate_walked_keys(view: ReadView, request: RangeRequest) -> int:
    if not request.range_end or request.count_only:
        return 1
    count = view.count_walked(
        request.key, request.range_end, request.revision if request.revision > 0 else view.revision
    )
    return max(min(count, RangeQuery(request).fetch_limit or count), 1)


def estimate_response_bytes(view: ReadView, request: RangeRequest) -> int:
    if request.count_only:
        return 0
    count = estimate_walked_keys(view, request)
    if request.range_end:  # deleted keys are not in the response
        count = min(count, view.keyspace.index.count(request.key, end_of(request.range_end)))
    if request.limit > 0:
        count = min(count, request.limit)
    keys = next(view.walk_keys(request.key, request.range_end, view.revision, SAMPLED_KEYS), [])
    return count * min(_measure_first(view, request, keys), _measure_first(view, request, keys[::-1]))


def _measure_first(view: ReadView, request: RangeRequest, keys: list[bytes]) -> int:
    for key in keys:
        record = view.find(key)
        if record is not None:
            return KEY_FIELDS_BYTES_MAX + len(key if request.keys_only else view.read(record))
    return 0
