"""Reads in slices: if compaction passes the revision that they name, they fail. They never return a part."""

import itertools
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from etcdkit.base.errors import Compacted
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, RangeRequest, RangeResponse
from etcdkit.state.mvcc.range_chunks import chunk_steps
from etcdkit.state.mvcc.store import Store
from tests.support.storage.store_on_disk import open_store

KEYS = 2500
READS: dict[str, Callable[[Store], Iterator[object]]] = {
    "count": lambda store: store.range_steps(RangeRequest(key=b"0", range_end=b"1", count_only=True, revision=KEYS)),
    "stream": lambda store: chunk_steps(store, RangeRequest(key=b"0", range_end=b"1", revision=2)),
}


@pytest.mark.parametrize("value_bytes", [0, 2000])
@pytest.mark.parametrize("name", READS)
def test_all_remaining_keys_are_compacted_between_two_slices(tmp_path: Path, name: str, value_bytes: int) -> None:
    with open_store(tmp_path) as store:
        for number in reversed(range(KEYS)):
            store.put(b"%05d" % number, bytes(value_bytes))
    with open_store(tmp_path) as store:
        steps = READS[name](store)
        next(steps)
        store.apply_delete_range(DeleteRangeRequest(key=b"0", range_end=b"1"))
        store.compact(store.put(b"other", b"").revision)
        for _ in range(100):
            store.compact_step()

        with pytest.raises(Compacted):
            list(steps)


def fill_queue(store):
    """Of 1,000 keys, 3, 500 and those from 990 on are left."""
    for number in range(1000):
        store.put(b"%04d" % number, b"job")
    for start, end in ((0, 3), (4, 500), (501, 990)):
        store.apply_delete_range(DeleteRangeRequest(key=b"%04d" % start, range_end=b"%04d" % end))
    return [b"%04d" % number for number in (3, 500, *range(990, 1000))]


@pytest.mark.parametrize("is_old", [False, True])
def test_a_limit_counts_only_the_keys_between_the_deleted_ones(tmp_path, is_old):
    orders = [RangeRequest.NONE, RangeRequest.ASCEND]
    targets = [RangeRequest.KEY, RangeRequest.CREATE, RangeRequest.VALUE]
    with open_store(tmp_path) as store:
        keys = fill_queue(store)
        request = RangeRequest(key=b"0", range_end=b"1", revision=store.current_revision)
        if is_old:
            store.apply_delete_range(DeleteRangeRequest(key=b"0", range_end=b"1"))
            store.put(b"0100", b"later")
        for options in itertools.product([1, 3, 11, 12], [False, True], targets, orders):
            request.limit, request.keys_only, request.sort_target, request.sort_order = options

            response = RangeResponse.FromString(store.range(request).body)

            assert [kv.key for kv in response.kvs] == keys[: request.limit]
            assert (response.count, response.more) == (12, request.limit < 12)


def fill_aged_queue(path):
    """Return a revision that is not recent after a restart: a read at it has to look at all deleted keys."""
    with open_store(path) as store:
        fill_queue(store)
        return store.put(b"later", b"").revision - 1


def test_a_read_with_a_limit_passes_deleted_keys_in_growing_steps(tmp_path):
    revision = fill_aged_queue(tmp_path)
    with open_store(tmp_path) as store:
        view, other = store.open_view(256), store.open_view(2048)
        pieces = view.walk_keys(b"0", b"1", revision, 2, 256)
        assert list(map(len, pieces)) == [2, 4, 8, 16, 32, 64, 128, 256, 256, 234]

        other.range(RangeRequest(key=b"0", range_end=b"1", limit=1, keys_only=True, revision=revision))
        assert other._work == 510 + 1000  # the step that has the second key ends there; then all keys are counted


@pytest.mark.parametrize(
    "options", [{"keys_only": True}, {"limit": 1, "sort_order": "ASCEND", "sort_target": "CREATE"}]
)
def test_a_deleted_key_is_looked_up_once(tmp_path, options):
    looked_up = []

    class CountingKey(bytes):
        """Compiled code does not call the methods of a dict's subclass, but each look-up compares the key."""

        __hash__ = bytes.__hash__

        def __eq__(self, other):
            looked_up.append(other)
            return super().__eq__(other)

    revision = fill_aged_queue(tmp_path)
    with open_store(tmp_path) as store:
        histories = store.index.histories
        histories[:] = [{CountingKey(key): history for key, history in shard.items()} for shard in histories]

        store.range(RangeRequest(key=b"0", range_end=b"1", revision=revision, **options))

        assert looked_up.count(b"0700") == 1
