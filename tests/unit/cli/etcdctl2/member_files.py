"""The data directory of a stopped member that has keys of both APIs, written without a server."""

from pathlib import Path

from etcdkit.pb import etcdserver_pb2, raft_internal_pb2, raft_pb2, rpc_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ConfState, Entry, HardState, Snapshot
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema.revisions import encode_revision
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot


def _store_of_two_members() -> bytes:
    store = V2Store()
    store.create("/0/members/1f/raftAttributes", '{"peerURLs":["http://localhost:2380"]}')
    store.create("/0/members/1/raftAttributes", '{"peerURLs":["http://localhost:2381"]}')
    return store.dump()


METADATA = etcdserver_pb2.Metadata(NodeID=1, ClusterID=2)
SNAPSHOT = Snapshot(_store_of_two_members(), index=2, term=1, conf_state=ConfState([1]))
REMOVAL = raft_pb2.ConfChange(type=raft_pb2.ConfChangeRemoveNode, node_id=0x1F)
V2_PUT = RequestV2("PUT", "/1/x", "v").encode(7)
V3_PUT = raft_internal_pb2.InternalRaftRequest(put=rpc_pb2.PutRequest(key=b"k")).SerializeToString()
# What follows the snapshot. The last one is not known to be committed.
ENTRIES = [
    Entry(1, 3, data=V2_PUT),
    Entry(1, 4, data=RequestV2("PUT", "/0/members/1f/attributes", "{}").encode(8)),
    Entry(1, 5, ENTRY_CONF_CHANGE, REMOVAL.SerializeToString()),
    Entry(1, 6, data=V3_PUT),
    Entry(2, 7, data=RequestV2("POST", "/1/queue", "job").encode(9)),
]


def write_member(data_dir: Path) -> None:
    """Make the directory, with a bbolt file as a Go member has it."""
    snap = data_dir / "member/snap"
    snap.mkdir(parents=True)
    Snapshotter(str(snap)).save(SNAPSHOT)
    with (snap / "db").open("wb") as file:
        writer = BoltWriter(file)
        writer.add_bucket(b"key", [[(encode_revision(2, 0), b"\n\x01k")]])
        writer.add_bucket(b"members", [[(b"1f", b"{}")]])
        writer.add_bucket(b"meta", [[(b"consistent_index", (6).to_bytes(8))]])
        writer.finish()
    wal = Wal.create(str(data_dir / "member/wal"), METADATA.SerializeToString())
    wal.persist(wal.encode([Entry(1, 1), Entry(1, 2)], HardState(1, 1, 2)))
    wal.persist(wal.encode_snapshot(WalSnapshot(SNAPSHOT.index, SNAPSHOT.term, SNAPSHOT.conf_state)))
    wal.persist(wal.encode(ENTRIES, HardState(2, 1, 6)))
    wal.close()
