"""Nothing relies on the timer of the store's commits. With an interval of an hour, such a test would never end."""

import json
import subprocess

import lmdb
import pytest

from etcdkit.base.errors import NoSpace
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as pb
from etcdkit.storage.schema import meta
from tests.support.harness import free_port
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow

HOURLY = "--backend-batch-interval=1h"
MB = 1_000_000


def start(tmp_path, size, *flags):
    return start_etcd_cluster(tmp_path, size, binaries=[ours_binary("etcd")] * size, flags=flags)


def read_stored(member, bucket):
    """Return what the store's file has, without the member's buffer or WAL."""
    path = str(member.data_dir / "member/snap/db")
    with lmdb.open(path, subdir=False, readonly=True, max_dbs=1) as store, store.begin() as txn:
        return dict(txn.cursor(store.open_db(bucket, txn, create=False)))


def put(cluster, count, size=10):
    with cluster.client(cluster.members[0]) as client:
        for _ in range(count):
            client.call(method.KV_PUT, pb.PutRequest(key=b"key", value=bytes(size)))


def read_status(cluster):
    return json.loads(cluster.ctl("endpoint", "status", "-w", "json"))[0]["Status"]


def set_alarm(cluster):
    with cluster.client() as client:
        client.call(method.MAINTENANCE_ALARM, pb.AlarmRequest(action="ACTIVATE", memberID=7, alarm=pb.NOSPACE))


@pytest.mark.parametrize("is_hourly", [True, False])
def test_a_kill_of_all_members_forgets_no_administrative_change(tmp_path, is_hourly):
    """With the default interval, the kill comes at once. With the long one, the change must first reach the stores."""

    def kill_and_start(bucket, has_change):
        if is_hourly:
            wait_until(lambda: all(has_change(read_stored(member, bucket)) for member in cluster.members), bucket)
        for member in cluster.members:
            member.kill()
        for member in cluster.members:
            member.start(wait=False)
        wait_until(lambda: cluster.ctl("get", "key"), ignoring=RuntimeError)

    flags = ["--strict-reconfig-check=false", *([HOURLY] if is_hourly else [])]
    with start(tmp_path, 2, *flags) as cluster:
        put(cluster, 5)
        cluster.ctl("compact", "5")
        kill_and_start(b"meta", lambda stored: meta.SCHEDULED_COMPACT_REVISION in stored)
        with pytest.raises(RuntimeError, match="compacted"):
            cluster.ctl("get", "key", "--rev=4")

        cluster.ctl("member", "add", "absent", "--learner", f"--peer-urls=http://127.0.0.1:{free_port()}")
        kill_and_start(b"members", lambda stored: len(stored) == 3)
        assert "unstarted" in cluster.ctl("member", "list")

        cluster.ctl("user", "add", "reader:secret")
        kill_and_start(b"authUsers", lambda stored: b"reader" in stored)
        assert "reader" in cluster.ctl("user", "list")

        set_alarm(cluster)
        kill_and_start(b"alarm", bool)
        assert "NOSPACE" in cluster.ctl("alarm", "list")


def test_maintenance_and_a_stop_include_the_buffered_writes(tmp_path):
    with start(tmp_path, 1, HOURLY, "--snapshot-count=50") as cluster:
        member = cluster.members[0]
        put(cluster, 60)
        member.running.wait_logged("saved snapshot")

        put(cluster, 1)
        cluster.ctl("snapshot", "save", str(tmp_path / "saved.db"))
        command = [ours_binary("etcdutl"), "snapshot", "status", "-w", "json", tmp_path / "saved.db"]
        assert json.loads(subprocess.check_output(command))["revision"] == 62

        put(cluster, 1)
        cluster.ctl("compact", "--physical", "63")
        assert len(read_stored(member, b"key")) == 1

        put(cluster, 1)
        buffered_hash = cluster.ctl("endpoint", "hashkv")
        cluster.ctl("defrag")
        assert len(read_stored(member, b"key")) == 2
        assert cluster.ctl("endpoint", "hashkv") == buffered_hash

        put(cluster, 1)
        member.stop()
        assert len(read_stored(member, b"key")) == 3


def test_the_size_and_the_quota_count_the_buffered_writes(tmp_path):
    with start(tmp_path, 1, HOURLY, f"--quota-backend-bytes={3 * MB}") as cluster:
        member = cluster.members[0]
        wait_until(lambda: read_stored(member, b"cluster"))
        cluster.ctl("defrag")  # commits what the start has left in the buffer
        before = read_status(cluster)["dbSize"]
        put(cluster, 2, MB)
        assert read_status(cluster)["dbSize"] - before == pytest.approx(2 * MB, abs=1000)
        assert not read_stored(member, b"key")
        with pytest.raises(NoSpace):
            put(cluster, 1, MB)
