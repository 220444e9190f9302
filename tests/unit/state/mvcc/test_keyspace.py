"""Reads of the newest revision never fail with Compacted, whatever happens between their slices."""

import pytest

from etcdkit.base.errors import Compacted
from etcdkit.pb.rpc_pb2 import Compare, DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest
from etcdkit.state.mvcc.answer import Answer, run_steps
from tests.support.storage.store_on_disk import finish_compaction, open_store

KEYS = 40
ALL = RangeRequest(key=b"0", range_end=b"1")
SORTED = RangeRequest(key=b"0", range_end=b"1", limit=1, sort_order="DESCEND", sort_target="MOD")
COUNT = RangeRequest(key=b"0", range_end=b"1", count_only=True)
TXN = TxnRequest(
    compare=[Compare(key=b"0", range_end=b"1", version=1)],
    success=[RequestOp(request_range=request) for request in (ALL, RangeRequest(key=b"007"), COUNT)],
)
READS = {
    "range": lambda store: store.range_steps(ALL, 2),
    "sorted": lambda store: store.range_steps(SORTED, 2),
    "txn": lambda store: store.txn_steps(TXN, 2),
    "hash": lambda store: store.hash_steps(0, 2),
}


@pytest.fixture
def store(tmp_path):
    with open_store(tmp_path) as store:
        for number in range(KEYS):
            store.put(b"%03d" % number, b"old")
        yield store


def content(result):
    return (result.revision, result.body) if isinstance(result, Answer) else result


def delete_and_compact(store):
    store.apply_delete_range(DeleteRangeRequest(key=b"0", range_end=b"1"))
    store.compact(store.put(b"other", b"").revision)
    for _ in range(10):
        store.compact_step()


@pytest.mark.parametrize("name", READS)
def test_a_compaction_between_any_two_slices_changes_nothing(store, name):
    expected = content(run_steps(READS[name](store)))
    steps = READS[name](store)
    with pytest.raises(StopIteration) as end:
        while True:
            next(steps)
            delete_and_compact(store)

    assert content(end.value.value) == expected
    finish_compaction(store)
    assert store.counters.compacted_keys >= 2 * KEYS


@pytest.mark.parametrize("name", READS)
def test_a_read_starts_again_if_a_snapshot_replaces_its_revision(store, name):
    steps = READS[name](store)
    next(steps)
    delete_and_compact(store)
    store.restore()
    finish_compaction(store)

    assert content(run_steps(steps)) == content(run_steps(READS[name](store)))


def test_new_reads_of_a_held_revision_are_refused(store):
    revision, steps = store.current_revision, READS["range"](store)
    next(steps)
    delete_and_compact(store)

    with pytest.raises(Compacted):
        store.range(RangeRequest(key=b"0", range_end=b"1", revision=revision))


def test_a_read_that_is_given_up_holds_nothing(store):
    steps = READS["range"](store)
    next(steps)
    delete_and_compact(store)
    assert store.is_compacting
    steps.close()
    for _ in range(10):
        store.compact_step()

    assert not store.is_compacting


def test_reads_and_compactions_that_always_overlap_do_not_stop_the_removal(store):
    reads = []
    for _ in range(20):
        reads.append(READS["range"](store))
        next(reads[-1])
        store.compact(store.put(b"000", b"new").revision)
        store.compact_step()
        if len(reads) > 2:
            run_steps(reads.pop(0))

    assert store.counters.compacted_keys >= 10
