"""The temporary folder of a new log."""

import pytest

from etcdkit.pb.etcdserver_pb2 import Metadata
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.storage.wal import Wal, WalSnapshot
from etcdkit.storage.wal.reader import read_contents

ENTRIES = plan_new_cluster({"a": ("http://a:1",)}, "a", "").entries()


@pytest.mark.parametrize(("entries", "ids"), [([], 2**64 - 1), (ENTRIES, 1)], ids=["longest head", "shortest log"])
def test_it_is_removed_only_if_it_has_no_entries(tmp_path, entries, ids):
    old = Wal.create(f"{tmp_path}/wal.tmp", Metadata(NodeID=ids, ClusterID=ids).SerializeToString(), segment_bytes=4096)
    old.persist(old.encode(entries, None))
    old.close()

    Wal.create(f"{tmp_path}/wal", b"new", segment_bytes=4096).close()

    kept = [read_contents(str(path), WalSnapshot()).entries for path in tmp_path.glob("wal.tmp*")]
    assert kept == ([entries] if entries else [])
