"""Requests for a range do not look at keys that were deleted before their revision, and miss no other key."""

import random

import pytest

from etcdkit.pb.rpc_pb2 import Compare, DeleteRangeRequest, RangeRequest, RangeResponse, TxnRequest
from etcdkit.state.mvcc.answer import run_steps
from etcdkit.state.mvcc.index import Index
from etcdkit.state.mvcc.key_history import PUT, TOMBSTONE, pack_record
from etcdkit.state.mvcc.range_estimate import estimate_response_bytes
from tests.support.storage.store_on_disk import open_store

QUEUE = {"key": b"0", "range_end": b"9"}


@pytest.mark.parametrize("step", [1, 3, 1000])
def test_a_walk_yields_each_key_of_its_revision_once_while_others_write(step):
    dice, index, existing = random.Random(step), Index(), [frozenset()]
    names = [b"%d%s" % (number, tail) for number in range(40) for tail in (b"", b"\0")]

    def write():
        key, revision = dice.choice(names), len(existing)
        if key in existing[-1]:
            index.delete([key], [pack_record(revision, TOMBSTONE, 0)])
        else:
            index.put(key, pack_record(revision, PUT, 0), revision)
        existing.append(existing[-1] ^ {key})

    for _ in range(200):
        write()
        revision = max(index.revision - dice.choice([0, 1, 5, 200]), 1)
        start, end = dice.choice([(b"", None), sorted(dice.sample(names, 2))])
        walked = []
        for keys in index.walk(start, end, step, revision=revision):
            walked += index.find_existing(keys, revision, len(keys))
            write()

        assert walked == sorted(key for key in existing[revision] if start <= key and (end is None or key < end))
    index.check_invariants()


@pytest.mark.parametrize("is_newest", [True, False])
def test_requests_do_not_look_up_deleted_keys(tmp_path, is_newest):
    looked_up = set()

    class CountingShard(dict):
        def get(self, key, default=None):
            looked_up.add(key)
            return super().get(key, default)

        __getitem__ = get

    kept = [b"0001", b"1500", b"2998"]
    with open_store(tmp_path) as store:
        for number in range(3000):
            store.put(b"%04d" % number, b"")
        store.apply_delete_range(DeleteRangeRequest(**QUEUE))
        for key in kept:
            store.put(key, b"")
        revision = store.current_revision
        if not is_newest:
            store.apply_delete_range(DeleteRangeRequest(key=kept[1]))
        store.index.histories[:] = map(CountingShard, store.index.histories)

        for options in ({}, {"keys_only": True}, {"limit": 3, "sort_order": "ASCEND", "sort_target": "CREATE"}):
            request = RangeRequest(**QUEUE, revision=revision, **options)
            assert [kv.key for kv in RangeResponse.FromString(store.range(request).body).kvs] == kept
            assert not list(store.range_steps(request)), "it is a small range: the first step answers it"
        run_steps(store.txn_steps(TxnRequest(compare=[Compare(**QUEUE, version=1)])))
        store.apply_delete_range(DeleteRangeRequest(**QUEUE))

        assert (looked_up, store.keys_total) == (set(kept), 0)


def test_deleted_keys_do_not_count_for_the_size_of_a_response(tmp_path):
    with open_store(tmp_path) as store:
        for number in range(50):
            store.put(b"%04d" % number, bytes(1000))
        store.apply_delete_range(DeleteRangeRequest(key=b"0", range_end=b"0049"))

        assert 1000 < estimate_response_bytes(store.open_view(100), RangeRequest(**QUEUE)) < 2000


def test_a_read_returns_the_keys_that_are_deleted_between_its_slices(tmp_path):
    with open_store(tmp_path) as store:
        for number in range(50):
            store.put(b"%04d" % number, b"")
        steps = store.range_steps(RangeRequest(**QUEUE), 4)
        for _ in range(3):
            next(steps)
        store.apply_delete_range(DeleteRangeRequest(**QUEUE))

        assert len(RangeResponse.FromString(run_steps(steps).body).kvs) == 50
