"""The data directory of a stopped member of ours, with three keys, written without a server."""

from pathlib import Path

from etcdkit.pb import etcdserver_pb2, raft_internal_pb2, rpc_pb2
from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.state.mvcc.store import Store
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.wal import Wal


def write_member(data_dir: Path, *, with_v2: bool = False) -> None:
    """Make the directory. The log has one more entry than the store; with `with_v2` that is one of the v2 API."""
    member = data_dir / "member"
    (member / "snap").mkdir(parents=True)
    puts = [
        raft_internal_pb2.InternalRaftRequest(put=rpc_pb2.PutRequest(key=b"k%d" % at, value=b"v")) for at in range(3)
    ]
    entries = [Entry(1, 1 + at, data=put.SerializeToString()) for at, put in enumerate(puts)]
    entries.append(Entry(1, 4, data=RequestV2("PUT", "/1/x", "v").encode(7) if with_v2 else b""))
    wal = Wal.create(str(member / "wal"), etcdserver_pb2.Metadata(NodeID=1, ClusterID=2).SerializeToString())
    wal.persist(wal.encode(entries, HardState(1, 1, 4)))
    wal.close()
    backend = Backend.open(member)
    store = Store(backend)
    store.restore()
    for index, put in enumerate(puts, 1):
        store.apply_put(put.put)
        backend.end_entry(index, 1)
    backend.close()
