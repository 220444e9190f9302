"""Transactions that take several calls to apply: nothing of them counts before the last one."""

import tracemalloc
from pathlib import Path

import pytest

from etcdkit.base.errors import FutureRev
from etcdkit.base.host.memory_plan import VALUE_CACHE_BYTES
from etcdkit.base.invariant import InvariantError
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.raft_values import ENTRY_NORMAL, ConfState, Entry, Snapshot
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from tests.support.storage.machine import FIRST_REQUEST_ID, Machine, open_machine
from tests.unit.state.apply.results import error_of, put


def long_txn(*more: pb.RequestOp) -> pb.TxnRequest:
    """Two sorted ranges over everything, and a put between them."""
    everything = pb.RequestOp(
        request_range=pb.RangeRequest(key=b"\0", range_end=b"\0", sort_order=pb.RangeRequest.DESCEND)
    )
    return pb.TxnRequest(success=[everything, pb.RequestOp(request_put=put(b"new")), everything, *more])


def fill(machine: Machine) -> None:
    request = pb.TxnRequest(success=[pb.RequestOp(request_put=put(b"%05d" % number)) for number in range(3000)])
    machine.apply(kinds.TXN, request)
    machine.backend.flush()


@pytest.mark.parametrize("is_ours", [True, False])
def test_a_long_transaction_counts_only_when_it_is_finished(tmp_path: Path, is_ours: bool) -> None:
    with open_machine(tmp_path) as machine:
        fill(machine)
        entry = machine.entry(kinds.TXN, long_txn(), is_ours=is_ours)
        calls = 0
        while (outcome := machine.applier.apply_entry(entry)) is None:
            calls += 1
            assert (machine.applier.consistent_index, machine.applier.term, machine.store.current_revision) == (1, 2, 2)
            machine.backend.flush()  # raises where an entry is half applied
            with pytest.raises(InvariantError, match="not finished"):
                machine.applier.apply_entry(Entry(2, entry.index + 1, ENTRY_NORMAL, entry.data))

        assert calls > 3
        assert (machine.applier.consistent_index, machine.store.current_revision) == (2, 3)
        request_id, answer = outcome
        assert request_id == FIRST_REQUEST_ID + 2 and isinstance(answer, Answer)
        counts = [op.response_range.count for op in pb.TxnResponse.FromString(answer.body).responses]
        assert counts == [3000, 0, 3001]


def test_a_long_transaction_that_fails_leaves_nothing_behind(tmp_path: Path) -> None:
    too_new = pb.RequestOp(request_range=pb.RangeRequest(key=b"a", revision=9))
    with open_machine(tmp_path) as machine:
        fill(machine)
        assert error_of(machine.apply(kinds.TXN, long_txn(too_new))) is FutureRev
        assert (machine.applier.consistent_index, machine.store.current_revision) == (2, 2)
        machine.apply(kinds.PUT, put())
        assert (machine.applier.consistent_index, machine.store.current_revision) == (3, 3)


def test_a_snapshot_takes_the_place_of_a_long_transaction(tmp_path: Path) -> None:
    with open_machine(tmp_path) as machine:
        fill(machine)
        assert machine.applier.apply_entry(machine.entry(kinds.TXN, long_txn())) is None
        machine.index = 7
        machine.applier.restored(Snapshot(b"", 7, 2, ConfState([1])))
        machine.apply(kinds.PUT, put())

        assert (machine.applier.consistent_index, machine.store.current_revision) == (8, 3)


def test_a_long_transaction_of_others_is_applied_and_answers_nobody(tmp_path: Path) -> None:
    with open_machine(tmp_path) as machine:
        fill(machine)
        machine.applier.is_awaited = lambda request_id: False

        assert machine.finish(machine.entry(kinds.TXN, long_txn())) == (FIRST_REQUEST_ID + 2, None)
        assert machine.store.keys_total == 3001


@pytest.mark.parametrize("shape", ["deletion", "transaction", "single keys"])
def test_a_deletion_of_others_keeps_no_previous_values(tmp_path, shape):
    keys, value = [b"%02d" % number for number in range(40)], bytes(1_000_000)
    deletion = pb.DeleteRangeRequest(key=b"0", range_end=b"9", prev_kv=True)
    each = [pb.DeleteRangeRequest(key=key, prev_kv=True) for key in keys] if shape == "single keys" else [deletion]
    txn = pb.TxnRequest(success=[pb.RequestOp(request_delete_range=request) for request in each])
    with open_machine(tmp_path) as machine:
        for key in keys:
            machine.store.put(key, value)
        machine.apply(kinds.PUT, put(b"other"))
        machine.backend.flush()
        machine.applier.is_awaited = lambda request_id: False
        entry = machine.entry(kinds.DELETE_RANGE, deletion) if shape == "deletion" else machine.entry(kinds.TXN, txn)

        tracemalloc.start()
        try:
            _, result = machine.finish(entry)
            _, peak_bytes = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()

        assert (result, machine.store.keys_total) == (None, 1)
        assert peak_bytes < VALUE_CACHE_BYTES + 5 * len(value)
