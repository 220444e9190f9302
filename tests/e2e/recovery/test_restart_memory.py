"""A start keeps no old segment of the WAL open: a purge would free no space."""

import pytest

from tests.support.faults.repairs import REBUILT, open_files, put_keys, store_of
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow(order=5)


def test_a_repair_leaves_no_segment_open(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster:
        (member,) = cluster.members
        cluster.ctl("put", "key", "right value")
        member.stop()
        store = store_of(member)
        store.write_bytes(store.read_bytes().replace(b"right value", b"wrong value"))

        member.restart(flags=["--snapshot-count=10", "--snapshot-catchup-entries=1"])
        put_keys(cluster, member, "later")

        assert member.count(REBUILT) == 1
        (segment,) = member.data_dir.glob("member/wal/*.wal")
        wait_until(lambda: list(open_files(member.running.pid)).count(str(segment)) == 1, "only the writer to remain")
