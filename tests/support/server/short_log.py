"""Writes a member whose log does not reach back to its start, and rescues it."""

from contextlib import closing

from etcdkit.pb import raft_internal_pb2
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.pb.raft_values import ConfState, Entry, HardState, Snapshot
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.log_replay import OfflineApplier
from etcdkit.server.repair.rescue import rescue
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot

START = 10  # the log begins after this entry
MIDDLE = 50


def entry(index, **request):
    return Entry(1, index, data=raft_internal_pb2.InternalRaftRequest(**request).SerializeToString())


def put(index, lease=0):
    return entry(index, put=pb.PutRequest(key=b"key%d" % (index % 40), value=b"<%d>" % index * 100, lease=lease))


def failed_swap(index):
    txn = pb.TxnRequest()
    txn.compare.add(key=b"key1", target=pb.Compare.VALUE, value=b"another")
    txn.success.add().request_put.CopyFrom(pb.PutRequest(key=b"key1", value=b"refused"))
    return entry(index, txn=txn)


def write_member(data_dir, *special, unstored=(), open_store=Backend.open, commit_at=0, count=100):
    """Write `count` entries: puts, but for `special`. Return the records of the store."""
    by_index = {index: put(index) for index in range(1, count + 1)} | {each.index: each for each in special}
    entries = list(by_index.values())
    member = data_dir / "member"
    (member / "snap").mkdir(parents=True)
    Snapshotter(str(member / "snap")).save(Snapshot(V2Store().dump(), START, 1, ConfState([1])))
    with closing(Wal.create(str(member / "wal"), b"", segment_bytes=1 << 17)) as wal:
        wal.persist(wal.encode_snapshot(WalSnapshot(START, 1, ConfState([1]))))
        for each in [*entries[START:], *unstored]:
            wal.persist(wal.encode([each], HardState(1, 1, each.index)))
    with closing(open_store(member)) as backend:
        replay = OfflineApplier(backend)
        for each in entries:
            replay.apply(each)
            if each.index == commit_at:
                backend.flush()
    with StoreReader(DataDir(data_dir).db) as reader:
        return records_of(reader)


def records_of(reader):
    return dict(item for items in reader.iterate(b"key") for item in items)


def replace_store_by_bolt(data_dir):
    with StoreReader(data_dir.db) as reader:
        rewrite_bolt(reader, data_dir.path / "bolt", {})
    (data_dir.path / "bolt").replace(data_dir.db)


def zero_page(data_dir, index):
    path = data_dir / "member/snap/db"
    data = path.read_bytes()
    pages = [data[at : at + 4096] for at in range(0, len(data), 4096)]
    path.write_bytes(b"".join(bytes(4096) if b"<%d>" % index * 100 in page else page for page in pages))


def look(data_dir, **options):
    with rescue(DataDir(data_dir), data_dir / "scratch", **options) as rescued:
        return records_of(rescued.database), rescued
