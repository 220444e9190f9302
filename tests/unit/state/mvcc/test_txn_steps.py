"""Transactions in slices. That they answer and write what they do in one go is what tests/model tries."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.pb.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
    TxnResponse,
)
from etcdkit.state.mvcc.answer import ANSWER_BYTES_MAX, run_steps
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.backend.backend import Backend
from tests.support.storage.store_on_disk import apply_txn, open_store, record_changes

KEYS = 12
ALL = RequestOp(request_range=RangeRequest(key=b"\0", range_end=b"\0", sort_target=RangeRequest.VALUE))
# Reads, deletes and puts, each of which sees the ones before it.
WRITING = TxnRequest(
    compare=[Compare(key=b"0", range_end=b"\0", target=Compare.VERSION, version=1)],
    success=[
        ALL,
        RequestOp(request_delete_range=DeleteRangeRequest(key=b"03", range_end=b"06")),
        RequestOp(request_put=PutRequest(key=b"new", value=b"mine")),
        ALL,
    ],
)


@contextmanager
def filled_store(directory: Path) -> Iterator[Store]:
    with open_store(directory) as store:
        for number in range(KEYS):
            store.put(b"%02d" % number, b"%02d" % (KEYS - number))
        store.backend.end_entry(1, 1)
        record_changes(store)
        yield store


def keys_of(body: bytes) -> list[list[bytes]]:
    """Return the keys that each range of a transaction gave."""
    responses = TxnResponse.FromString(body).responses
    return [[kv.key for kv in op.response_range.kvs] for op in responses if op.HasField("response_range")]


def test_until_its_last_slice_nothing_of_a_transaction_is_seen(tmp_path: Path) -> None:
    with filled_store(tmp_path) as store:
        assert isinstance(store.backend, Backend)
        taken = 0
        before = store.range(ALL.request_range).body
        was_writing = False
        for _ in store.txn_steps(WRITING, slice_kvs=1):
            assert store.current_revision == KEYS + 1 and store.range(ALL.request_range).body == before
            assert store.take_changes() == []
            store.backend.flush()  # raises inside of an entry
            taken += 1
            was_writing |= store.is_writing

        assert was_writing and not store.is_writing
        assert taken > KEYS, "it was to be cut more often"
        assert {change.revision for change in store.take_changes()} == {KEYS + 2}


def test_ranges_see_what_stands_before_them_in_their_transaction(tmp_path: Path) -> None:
    with filled_store(tmp_path) as store:
        before, after = keys_of(run_steps(store.txn_steps(WRITING, slice_kvs=1)).body)

        assert before == [b"%02d" % number for number in reversed(range(KEYS))]
        assert after == [key for key in before if not b"03" <= key < b"06"] + [b"new"]


def test_equal_ranges_are_read_once_and_share_their_bytes(tmp_path: Path) -> None:
    elsewhere = RequestOp(request_put=PutRequest(key=b"a"))
    some = RequestOp(request_range=RangeRequest(key=b"0", range_end=b"1"))
    with filled_store(tmp_path) as store:
        store.put(b"00", bytes(40_000))
        ranges = store.counters.ranges
        answer = run_steps(store.txn_steps(TxnRequest(success=[some, some, elsewhere, *[some] * 50])))

        assert store.counters.ranges == ranges + 1
        assert isinstance(answer.content, list)
        assert len({id(piece) for piece in answer.content if len(piece) > 40_000}) == 1
        assert len(keys_of(answer.body)) == 52


def test_a_transaction_that_only_reads_is_of_one_revision(tmp_path: Path) -> None:
    """Others write between its slices, to what it compares and reads; what it asks of the future stays refused."""
    compare = Compare(key=b"0", range_end=b"1", target=Compare.VERSION, version=1)
    reading = TxnRequest(compare=[compare], success=[ALL, RequestOp(request_range=RangeRequest(key=b"11"))])
    too_new = RequestOp(request_range=RangeRequest(key=b"11", revision=KEYS + 2))
    future = TxnRequest(compare=[compare], success=[too_new])
    with filled_store(tmp_path) as store:
        expected = apply_txn(store, reading)
        steps, late = store.txn_steps(reading, slice_kvs=1), store.txn_steps(future, slice_kvs=1)
        next(steps)
        next(late)
        for number in range(KEYS):
            store.put(b"%02d" % number, b"later")
        answer = run_steps(steps)

        assert (answer.revision, answer.body) == (expected.revision, expected.body)
        with pytest.raises(FutureRev):
            run_steps(late)


def test_compaction_overtakes_a_transaction_that_names_its_revision(tmp_path: Path) -> None:
    with filled_store(tmp_path) as store:
        request = TxnRequest(success=[ALL, ALL])
        request.success[1].request_range.revision = store.current_revision
        steps = store.txn_steps(request, slice_kvs=1)
        next(steps)
        store.put(b"a", b"")
        store.compact(store.current_revision)

        with pytest.raises(Compacted):
            run_steps(steps)


def test_what_nobody_waits_for_is_written_and_not_read(tmp_path: Path) -> None:
    with filled_store(tmp_path) as store:
        ranges = store.counters.ranges
        run_steps(store.txn_steps(WRITING, is_awaited=False))

        assert store.counters.ranges == ranges
        assert (store.current_revision, store.keys_total) == (KEYS + 2, KEYS - 2)


def test_an_answer_that_cannot_be_sent_is_not_read_to_its_end(tmp_path: Path) -> None:
    """Its size is told, so that the client is refused; what was written stays."""
    value = bytes(1_000_000)
    times = ANSWER_BYTES_MAX // len(value) + 1
    whole = RequestOp(request_range=RangeRequest(key=b"0", range_end=b"1"))
    other = RequestOp(request_range=RangeRequest(key=b"0", range_end=b"2"))
    with filled_store(tmp_path) as store:
        store.put(b"00", value)
        ranges = store.counters.ranges
        answer = run_steps(store.txn_steps(TxnRequest(success=[*[whole] * times, other])))

        assert answer.size > ANSWER_BYTES_MAX
        assert store.counters.ranges == ranges + 1
