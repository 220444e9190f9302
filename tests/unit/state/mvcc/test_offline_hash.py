"""The hash of stored records equals the one of a store that has loaded them, at every revision."""

import random
from pathlib import Path

import pytest

from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest
from etcdkit.state.mvcc.offline_hash import hash_records
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema import buckets


def check_all_revisions(store: Store) -> None:
    records = store.backend.scan(buckets.KEY, b"", None)
    meta_items = dict(store.backend.scan(buckets.META, b"", None))
    pages = [records[at : at + 7] for at in range(0, len(records), 7)]
    for revision in range(max(0, store.compact_revision), store.current_revision + 1):
        assert hash_records(lambda: iter(pages), meta_items, revision) == store.hash_kv(revision)
    with pytest.raises(FutureRev):
        hash_records(lambda: iter(pages), meta_items, store.current_revision + 1)
    if store.compact_revision > 1:
        with pytest.raises(Compacted):
            hash_records(lambda: iter(pages), meta_items, store.compact_revision - 1)


@pytest.mark.parametrize("seed", range(5))
def test_it_equals_the_hash_of_a_member(seed: int, tmp_path: Path) -> None:
    rng = random.Random(seed)
    backend = Backend.open(tmp_path)
    try:
        store = Store(backend)
        store.restore()
        check_all_revisions(store)
        for _ in range(60):
            key = b"%d" % rng.randrange(6)
            if rng.random() < 0.6:
                store.put(key, rng.randbytes(3))
            else:
                store.apply_delete_range(DeleteRangeRequest(key=key))
        check_all_revisions(store)
        store.compact(rng.randrange(2, store.current_revision + 1))
        check_all_revisions(store)  # The old records are there still.
        while not store.compact_step():
            pass
        check_all_revisions(store)
    finally:
        backend.close()


def test_a_store_without_any_key(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    try:
        store = Store(backend)
        store.restore()
        store.put(b"k", b"v")
        store.apply_delete_range(DeleteRangeRequest(key=b"k"))
        store.compact(store.current_revision)
        check_all_revisions(store)
    finally:
        backend.close()
