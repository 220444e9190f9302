"""The quota of etcd's own test of alarms, 13 pages, is as usable as in etcd, although LMDB needs more pages."""

import resource

import pytest

from etcdkit.base.errors import NoSpace
from etcdkit.client.rpc.client import RpcClient
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

PAGE = resource.getpagesize()


def test_small_puts_are_taken_after_compaction_defragmentation_and_disarming(tmp_path):
    flags = [f"--quota-backend-bytes={13 * PAGE}", "--backend-batch-limit=1"]
    with (
        start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=flags) as cluster,
        RpcClient([cluster.members[0].endpoint], command_timeout=PATIENCE_SECONDS) as client,
    ):
        client.kv.put(b"small", bytes(64))
        with pytest.raises(NoSpace):
            for _ in range(13):
                client.kv.put(b"large", bytes(PAGE))
        wait_until(lambda: bool(client.maintenance.alarms().alarms))

        client.kv.compact(client.kv.get(b"small").header.revision, physical=True)
        client.maintenance.defragment()
        cluster.ctl("alarm", "disarm")

        for _ in range(5):
            client.kv.put(b"small", bytes(64))
