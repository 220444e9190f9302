"""What a draft says of writes that are not made yet is what the store writes then, byte for byte."""

from __future__ import annotations

from pathlib import Path

import pytest

from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, PutRequest, RangeRequest
from etcdkit.state.mvcc.answer import Answer, run_steps
from etcdkit.state.mvcc.draft import Draft
from tests.unit.state.mvcc.store_on_disk import Leases, open_store

EVERYTHING = RangeRequest(key=b"\0", range_end=b"\0")


@pytest.mark.parametrize(
    "put",
    [
        PutRequest(key=b"a", value=b"2"),
        PutRequest(key=b"a", ignore_value=True, lease=8),
        PutRequest(key=b"a", value=b"2", ignore_lease=True),
        PutRequest(key=b"new", value=b"2", lease=7),
        PutRequest(key=b"deleted before", value=b"2"),
    ],
)
def test_a_put_is_seen_as_it_will_be_stored(tmp_path: Path, put: PutRequest) -> None:
    with open_store(tmp_path, Leases(7, 8)) as store:
        for key in (b"a", b"a", b"b", b"deleted before"):
            store.put(key, b"1", 7)
        store.apply_delete_range(DeleteRangeRequest(key=b"deleted before"))
        draft = Draft(store, 1)
        draft.put(put)
        seen = Answer(0, run_steps(draft.range(EVERYTHING))).body
        store.apply_put(put)

        assert seen == store.range(EVERYTHING).body


def test_a_delete_finds_what_exists_by_then_and_hides_it(tmp_path: Path) -> None:
    with open_store(tmp_path) as store:
        for key in (b"a", b"b", b"c"):
            store.put(key, b"1")
        draft = Draft(store, 1)
        assert not draft.touches(EVERYTHING)
        draft.put(PutRequest(key=b"bb"))
        assert draft.touches(EVERYTHING) and not draft.touches(RangeRequest(key=b"b"))

        assert run_steps(draft.delete(DeleteRangeRequest(key=b"b", range_end=b"c"), is_last=False)) == [b"b", b"bb"]
        assert run_steps(draft.delete(DeleteRangeRequest(key=b"a", range_end=b"\0"), is_last=False)) == [b"a", b"c"]
        assert Answer(0, run_steps(draft.range(EVERYTHING))).body == b""
