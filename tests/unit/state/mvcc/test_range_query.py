"""Filters, sorting and limits over KeyValues that were found."""

from typing import Any

import pytest

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import run_steps
from etcdkit.state.mvcc.key_state import KvState
from etcdkit.state.mvcc.range_query import RangeQuery

FOUND = [
    KeyValue(key=b"a", create_revision=2, mod_revision=9, version=5, value=b"z"),
    KeyValue(key=b"b", create_revision=7, mod_revision=7, version=1, value=b"y"),
    KeyValue(key=b"c", create_revision=3, mod_revision=8, version=5, value=b"x"),
    KeyValue(key=b"d", create_revision=4, mod_revision=6, version=2),
]
DESCEND, ASCEND = RangeRequest.DESCEND, RangeRequest.ASCEND


@pytest.mark.parametrize("slice_kvs", [1, 2, 3, 100])
@pytest.mark.parametrize(
    ("expected", "more", "fields"),
    [
        (b"abcd", False, dict()),
        (b"ab", True, dict(limit=2)),
        (b"dcba", False, dict(sort_order=DESCEND)),
        (b"dc", True, dict(sort_order=DESCEND, limit=2)),
        (b"dbca", False, dict(sort_order=ASCEND, sort_target=RangeRequest.MOD)),
        (b"dcba", False, dict(sort_target=RangeRequest.VALUE)),
        (b"bdca", False, dict(sort_order=DESCEND, sort_target=RangeRequest.CREATE)),
        (b"acdb", False, dict(sort_order=DESCEND, sort_target=RangeRequest.VERSION)),
        (b"bdac", False, dict(sort_order=ASCEND, sort_target=RangeRequest.VERSION)),
        (b"ac", False, dict(min_mod_revision=8)),
        (b"bd", False, dict(max_mod_revision=7, limit=2)),
        (b"cd", False, dict(min_create_revision=3, max_create_revision=4)),
        (b"abcd", False, dict(sort_order=9, sort_target=RangeRequest.MOD)),
    ],
)
def test_selection(expected: bytes, more: bool, fields: dict[str, Any], slice_kvs: int) -> None:
    query = RangeQuery(RangeRequest(key=b"a", **fields))

    selected = []
    for at in range(0, len(FOUND), slice_kvs):
        part = FOUND[at : at + slice_kvs]
        states = query.filter([KvState(kv.key, kv.create_revision, kv.mod_revision, kv.version, 0) for kv in part])
        ranks = [kv.value for kv in part] if query.needs_values else query.rank(states)
        selected += query.add([state.key for state in states], ranks)
    selected += reversed(run_steps(query.sorted_steps(slice_kvs)))

    assert b"".join(selected) == expected
    assert (query.has_more, query.seen) == (more, 4)


def test_one_more_than_the_limit_is_fetched_unless_all_are_needed() -> None:
    assert RangeQuery(RangeRequest(key=b"a", limit=3)).fetch_limit == 4
    assert RangeQuery(RangeRequest(key=b"a", limit=-3)).fetch_limit == 0
    assert RangeQuery(RangeRequest(key=b"a", limit=3, sort_order=ASCEND)).fetch_limit == 4
    assert RangeQuery(RangeRequest(key=b"a", limit=3, sort_order=DESCEND)).fetch_limit == 0
    assert RangeQuery(RangeRequest(key=b"a", limit=3, max_mod_revision=1)).fetch_limit == 0
