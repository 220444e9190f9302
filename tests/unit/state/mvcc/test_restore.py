"""Reading back what cannot be a history."""

from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, RangeRequest, RangeResponse
from etcdkit.state.mvcc.answer import run_steps
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema.buckets import KEY, META
from etcdkit.storage.schema.meta import FINISHED_COMPACT_REVISION
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.storage.store_on_disk import index_of, open_store


@pytest.mark.parametrize(
    ("bucket", "key", "value"),
    [
        (KEY, b"no revision", b"\x0a\x01a"),
        (KEY, encode_revision(2, 0), b"\x0a\xffa"),
        (KEY, encode_revision(2, 0, tombstone=True), b"\x12\x01a"),
        (META, FINISHED_COMPACT_REVISION, b"3"),
    ],
)
def test_a_lying_disk_is_refused(tmp_path: Path, bucket: int, key: bytes, value: bytes) -> None:
    backend = Backend.open(tmp_path)
    try:
        backend.put(bucket, key, value)  # type: ignore[arg-type]
        backend.end_batch()
        with pytest.raises(StorageError):
            Store(backend).restore()
    finally:
        backend.close()


def test_a_tombstone_without_its_key_is_a_dead_key(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    try:
        backend.put(KEY, encode_revision(5, 0, tombstone=True), b"\x0a\x01a")
        backend.end_batch()
        store = Store(backend)
        store.restore()
        index_of(store).check_invariants()
        assert (store.keys_total, store.current_revision) == (0, 5)
        assert store.put(b"a", b"").revision == 6
        assert index_of(store).created_and_version(b"a") == (6, 1)
    finally:
        backend.close()


def test_a_long_read_goes_on_in_the_restored_index(tmp_path: Path) -> None:
    """The old index has a deleted key that the leader has compacted away."""
    with open_store(tmp_path) as store:
        for key in (b"a", b"b", b"c"):
            store.put(key, b"v")
        store.apply_delete_range(DeleteRangeRequest(key=b"b"))
        store.put(b"d", b"v")
        steps = store.range_steps(RangeRequest(key=b"a", range_end=b"z"), slice_kvs=1)
        next(steps)

        store.backend.delete(KEY, encode_revision(3, 0))
        store.backend.delete(KEY, encode_revision(5, 0, tombstone=True))
        store.restore()

        assert [kv.key for kv in RangeResponse.FromString(run_steps(steps).body).kvs] == [b"a", b"c", b"d"]
