"""A write transaction in slices: it sees its own changes, and nothing else does before its end."""

import re
from pathlib import Path

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse
from etcdkit.state import mvcc
from etcdkit.state.mvcc.answer import SLICE_BYTES, run_steps
from tests.support.storage.store_on_disk import Leases, open_store, read

EVERYTHING = RangeRequest(key=b"\0", range_end=b"\0")


def txn_of(*requests) -> TxnRequest:
    names = {PutRequest: "request_put", RangeRequest: "request_range", DeleteRangeRequest: "request_delete_range"}
    return TxnRequest(success=[RequestOp(**{names[type(request)]: request}) for request in requests])


@pytest.mark.parametrize("value", [b"1", bytes(SLICE_BYTES)], ids=["small", "a slice each"])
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
def test_a_put_is_seen_as_it_will_be_stored(tmp_path: Path, put: PutRequest, value: bytes) -> None:
    with open_store(tmp_path, Leases(7, 8)) as store:
        for key in (b"a", b"a", b"b", b"c", b"deleted before", b"z"):
            store.put(key, value, 7)
        store.apply_delete_range(DeleteRangeRequest(key=b"deleted before"))
        answer = run_steps(store.txn_steps(txn_of(put, EVERYTHING)))
        seen = TxnResponse.FromString(answer.body).responses[1].response_range
        seen.ClearField("header")

        assert seen.SerializeToString() == store.range(EVERYTHING).body


def test_a_delete_finds_what_exists_by_then_and_hides_it(tmp_path: Path) -> None:
    deletes = [DeleteRangeRequest(key=key, range_end=end, prev_kv=True) for key, end in ((b"b", b"c"), (b"a", b"\0"))]
    with open_store(tmp_path) as store:
        for key in (b"a", b"b", b"c"):
            store.put(key, b"1")
        answer = run_steps(store.txn_steps(txn_of(EVERYTHING, PutRequest(key=b"bb"), *deletes, EVERYTHING), 1))
        *_, first, second, after = TxnResponse.FromString(answer.body).responses

        assert [kv.key for kv in first.response_delete_range.prev_kvs] == [b"b", b"bb"]
        assert [kv.key for kv in second.response_delete_range.prev_kvs] == [b"a", b"c"]
        assert after.response_range.count == 0


@pytest.mark.parametrize("is_finished", [False, True])
def test_a_restart_finds_all_of_a_transaction_or_nothing(tmp_path: Path, is_finished: bool) -> None:
    keys = [b"a", b"b", b"c"]
    with open_store(tmp_path) as store:
        steps = store.txn_steps(txn_of(*[PutRequest(key=key) for key in keys], EVERYTHING), 1)
        while store.keys_total < 2:
            next(steps)
        assert store.is_writing and read(store, b"\0", b"\0") == []
        if is_finished:
            run_steps(steps)

    with open_store(tmp_path) as store:
        assert [key for key, _ in read(store, b"\0", b"\0")] == (keys if is_finished else [])


@pytest.mark.parametrize("has_changed", [False, True])
def test_a_second_write_meanwhile_is_our_bug(tmp_path: Path, has_changed: bool) -> None:
    with open_store(tmp_path) as store:
        steps = store.txn_steps(txn_of(PutRequest(key=b"a"), PutRequest(key=b"b")), 1)
        next(steps)
        while has_changed and not store.is_writing:
            next(steps)

        with pytest.raises(InvariantError, match="two write transactions"):
            store.put(b"c", b"")
            run_steps(steps)


def test_large_values_reach_the_response_without_a_copy(tmp_path: Path) -> None:
    with open_store(tmp_path) as store:
        store.put(b"a", bytes(5000))
        for request in (
            RangeRequest(key=b"a"),
            EVERYTHING,
            PutRequest(key=b"a", value=bytes(5000), prev_kv=True),
            DeleteRangeRequest(key=b"a", prev_kv=True),
        ):
            stored = store.get_kv_at(b"a", store.current_revision)  # the object in the write buffer
            answer = store.apply_small_txn(txn_of(request)) or run_steps(store.txn_steps(txn_of(request)))

            assert any(piece is stored for piece in answer.content), request


def test_only_writes_and_compaction_change_the_index_and_the_backend() -> None:
    changing = re.compile(r"index\.(put|delete|compact)\(|backend\.(put|delete|append_records)\(")
    sources = Path(mvcc.__file__).parent.glob("*.py")

    assert {path.name for path in sources if changing.search(path.read_text())} == {"write_txn.py", "compaction.py"}
