"""The hashes of compactions against those of etcd 3.5.37: if one differs, a mixed cluster raises CORRUPT."""

import random

import pytest

from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest
from tests.support.harness import start_etcd
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS
from tests.support.storage.store_on_disk import finish_compaction, open_store

pytestmark = pytest.mark.slow(order=5)


@pytest.mark.parametrize("version", ["3.5.37", "3.6.18"])
def test_histories_in_which_often_no_key_is_left(tmp_path, version):
    rng = random.Random(1)
    with (
        start_etcd(tmp_path, binary=go_etcd(version) / "etcd") as etcd,
        RpcClient([etcd.endpoint], command_timeout=PATIENCE_SECONDS) as client,
        open_store(tmp_path / "ours", are_compactions_hashed=True) as store,
    ):
        for _ in range(60):
            for _ in range(rng.randint(1, 3)):
                key, end = rng.choice([b"a", b"b"]), rng.choice([b"", b"c"])
                if rng.random() < 0.4:
                    client.kv.put(key, b"v")
                    store.put(key, b"v")
                else:
                    client.kv.delete(key, range_end=end)
                    store.apply_delete_range(DeleteRangeRequest(key=key, range_end=end))
            revisions = [0]
            if (revision := store.current_revision - rng.randint(0, 1)) > max(store.compact_revision, 0):
                client.kv.compact(revision, physical=True)
                store.compact(revision)
                finish_compaction(store)
                revisions.append(revision)
            for revision in revisions:
                theirs, ours = client.maintenance.hash_kv(revision), store.hash_kv(revision)
                assert (ours.hash, ours.compact_revision) == (theirs.hash, theirs.compact_revision)
