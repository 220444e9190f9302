"""A member warns if a store that came from elsewhere is near its quota."""

import shutil

import pytest

from etcdkit.server.upkeep.quota_warning import NEAR_TEXT
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

# 100 values of 4,200 bytes take about 0.85 MB here.
TIGHT, AMPLE = "--quota-backend-bytes=1000000", "--quota-backend-bytes=1500000"


def test_after_etcds_directory_and_after_a_snapshot_of_the_leader(tmp_path):
    ours = ours_binary("etcd")
    with start_etcd_cluster(tmp_path, 1, binaries=[reference_binary("etcd")]) as cluster:
        (first,) = cluster.members
        with patient_client([first.endpoint]) as client:
            for number in range(100):
                client.kv.put(b"key%d" % number, bytes(4200))
        first.stop()
        shutil.copytree(first.data_dir, tmp_path / "copy")
        first.restart(binary=ours, flags=[AMPLE])
        assert NEAR_TEXT not in first.log_path.read_text()

        first.stop()
        shutil.rmtree(first.data_dir)
        (tmp_path / "copy").rename(first.data_dir)
        first.restart(flags=[TIGHT, "--snapshot-count=5", "--snapshot-catchup-entries=1"])
        assert first.log_path.read_text().count(NEAR_TEXT) == 1

        wait_until(lambda: "compacted Raft logs" in first.log_path.read_text())
        second = cluster.add_member(learner=True, binary=ours, flags=[TIGHT])
        wait_until(lambda: NEAR_TEXT in second.log_path.read_text())
