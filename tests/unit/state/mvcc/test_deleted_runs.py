"""Requests for a range skip runs of deleted keys, and no other key."""

import random

import pytest

from etcdkit.pb.rpc_pb2 import Compare, DeleteRangeRequest, RangeRequest, RangeResponse, TxnRequest
from etcdkit.state.mvcc.answer import run_steps
from etcdkit.state.mvcc.key_order import KeyOrder
from etcdkit.state.mvcc.range_estimate import estimate_response_bytes
from tests.support.storage.store_on_disk import open_store

QUEUE = {"key": b"0", "range_end": b"9"}


@pytest.mark.parametrize("live_count", [0, 3, 100, 4000])
def test_a_skip_ends_at_the_first_key_outside_the_subset(live_count):
    dice = random.Random(live_count)
    keys = [b"%d%s" % (number, tail) for number in range(2000) for tail in (b"", b"\0")]
    dice.shuffle(keys)
    order, live, dead = KeyOrder([keys]), KeyOrder([keys[:live_count]]), KeyOrder()
    for key in keys[live_count:]:
        dead.add(key)

    for start in (b"", b"z", *keys[:300]):
        for end in (None, dice.choice(keys)):
            assert order.between(order.skip(dead, start, end), end, 1) == live.between(start, end, 1)


def test_requests_do_not_look_up_a_run_of_deleted_keys(tmp_path):
    looked_up = set()

    class CountingShard(dict):
        def get(self, key, default=None):
            looked_up.add(key)
            return super().get(key, default)

        __getitem__ = get

    with open_store(tmp_path) as store:
        for number in range(3000):
            store.put(b"%04d" % number, b"")
        store.apply_delete_range(DeleteRangeRequest(key=b"0", range_end=b"2999"))
        store.index.histories[:] = map(CountingShard, store.index.histories)

        store.range(RangeRequest(**QUEUE, limit=1))
        store.range(RangeRequest(**QUEUE, limit=1, sort_order="ASCEND", sort_target="CREATE"))
        run_steps(store.txn_steps(TxnRequest(compare=[Compare(**QUEUE, version=1)])))
        store.apply_delete_range(DeleteRangeRequest(**QUEUE))

        assert (looked_up, store.keys_total) == ({b"2999"}, 0)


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
