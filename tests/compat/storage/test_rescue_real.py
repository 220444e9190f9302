"""A restore from upstream's own data directory, whose log has every request, after one bit of its store has flipped."""

import shutil

import pytest

from etcdkit import Client, admin
from etcdkit.base.errors import FutureRev
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.rescue import rescue
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.harness import start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary
from tests.support.server.short_log import records_of

pytestmark = pytest.mark.slow(order=5)

PAGE = 4096
DELETION = 302


@pytest.fixture(scope="module")
def stopped(tmp_path_factory):
    folder = tmp_path_factory.mktemp("upstream")
    with (
        start_etcd(folder, binary=reference_binary("etcd"), flags=["--unsafe-no-fsync"]) as member,
        Client(member.endpoint, timeout=PATIENCE_SECONDS) as client,
    ):
        for number in range(300):
            client.put(f"key/{number:03}", f"value {number} " * 5)
        client.delete_prefix("key/1")
        client.put("last", "value")
        client.maintenance.defragment(member.endpoint)  # so each record is in the file once
    return DataDir(member.data_dir)


def count_of_page(content, record):
    return content.index(record) // PAGE * PAGE + 10


FLIPS = {
    "count of puts": lambda content: count_of_page(content, b"value 250 "),
    "count of deletions": lambda content: count_of_page(content, encode_revision(DELETION, 99, True)),
    "form of a revision": lambda content: content.index(encode_revision(50, 0) + b"\n") + 8,
    "deleted key": lambda content: content.index(encode_revision(DELETION, 7, True) + b"\n") + 22,
    "version": lambda content: content.index(b"value 250 ") - 3,
}


def test_an_intact_directory_raises_no_doubt(stopped, tmp_path):
    report = admin.restore(stopped.path, tmp_path / "new")

    assert report.is_complete and f"keys from {stopped.db}" in report.notes[0]


@pytest.mark.parametrize("place", FLIPS)
def test_no_record_is_lost_or_changed(stopped, tmp_path, place):
    damaged = DataDir(shutil.copytree(stopped.path, tmp_path / "damaged"))
    content = bytearray(damaged.db.read_bytes())
    content[FLIPS[place](content)] ^= 2
    damaged.db.write_bytes(content)

    with rescue(damaged, tmp_path / "scratch") as rescued, BoltReader(stopped.db) as whole:
        assert records_of(rescued.database) == records_of(whole)
        assert not rescued.missing
        assert any("differs from the log" in text for text in rescued.uncertain) == (
            place in ("deleted key", "version")
        )


@pytest.mark.parametrize("later_puts", [0, 3])
def test_a_sound_store_that_the_replay_does_not_give_is_kept(tmp_path, later_puts):
    """Only the member that got this transaction refuses it. On the other one, each later revision is one higher."""
    txn = pb.TxnRequest()
    txn.success.add(request_put=pb.PutRequest(key=b"order", value=b"1"))
    txn.success.add(request_range=pb.RangeRequest(key=b"price", revision=1000))
    with start_etcd_cluster(tmp_path, 2, binaries=[reference_binary("etcd")] * 2) as cluster:
        first, second = cluster.members
        with cluster.client(first) as refusing, cluster.client(second) as client:
            for number in range(20):
                client.kv.put(b"price", b"%d" % number)
            with pytest.raises(FutureRev):
                refusing.call(method.KV_TXN, txn)
            for number in range(later_puts):
                client.kv.put(b"later/%d" % number, b"value")
            assert client.kv.get(b"order").kvs
            client.maintenance.defragment()  # commits the store
    data_dir = DataDir(second.data_dir)

    with rescue(data_dir, tmp_path / "scratch") as rescued, BoltReader(data_dir.db) as whole:
        assert records_of(rescued.database) == records_of(whole)
        assert not rescued.missing
        assert any("from revision 22 on" in text and "was kept" in text for text in rescued.uncertain)
