"""Runs contrib/kubernetes with the real image under a kubelet. ETCDKIT_UPDATES sets the number of updates."""

import os
import secrets

import pytest

from tests.deploy.node import running_node
from tests.deploy.statefulset import MEMORY_MIB, StatefulSet
from tests.deploy.statefulset_steps import REPLACE_VOLUME, update

# Enough for an election on a busy machine. Waiting for a DNS cache takes longer.
STOP_SECONDS_MAX = 4
# The store stays small, but the log becomes larger than the memory limit.
WRITE_HEAVILY = f"""
import sys, etcdkit
with etcdkit.Client(sys.argv[1], timeout=120) as client:
    for number in range({5 * MEMORY_MIB}):
        revision = client.put("heavy", bytes(256 * 1024))
        if number % 100 == 0:
            client.maintenance.compact(revision)
"""


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running_node(tmp_path_factory.mktemp("node")) as node:
        yield node


@pytest.fixture
def cluster(node, tmp_path):
    cluster = StatefulSet(node, f"test-{secrets.token_hex(2)}")
    yield cluster
    cluster.remove(tmp_path)


def test_an_update_does_not_stop_writes(cluster):
    cluster.apply()
    cluster.start_writer("etcd-client")

    stops = [update(cluster) for _ in range(int(os.environ.get("ETCDKIT_UPDATES", "1")))]

    assert max(stops) < STOP_SECONDS_MAX


def test_a_lost_volume_and_scaling(cluster):
    cluster.apply()
    cluster.start_writer("etcd-client")
    before = cluster.read_members()

    cluster.run_script(REPLACE_VOLUME)
    cluster.check_writes()
    assert [name for name, member in cluster.read_members().items() if member != before[name]] == ["etcd-1"]

    cluster.apply(5)
    cluster.check_writes()
    for size in (4, 3):
        cluster.apply(size)
        cluster.ctl("member", "remove", f"{cluster.read_members()[f'etcd-{size}']['ID']:x}")
        cluster.kubectl("delete", "pvc", f"data-etcd-{size}")
    cluster.check_writes()


def test_all_pods_restart_after_heavy_writing(cluster):
    cluster.apply()
    cluster.start_writer("etcd-client")
    cluster.run_as_client("python", "-c", WRITE_HEAVILY, cluster.endpoint)
    cluster.wait_ready()

    cluster.replace_pods("--all")

    cluster.check_writes()


def test_a_cluster_from_the_released_manual_moves_with_its_volumes(cluster):
    cluster.apply_released()
    cluster.start_writer("etcd")
    ids = {member["ID"] for member in cluster.read_members().values()}
    assert cluster.kubectl("exec", "etcd-0", "--", "id", "-u") == "0"

    cluster.apply()
    update(cluster)

    assert cluster.kubectl("exec", "etcd-0", "--", "id", "-un") == "etcdkit"
    assert {member["ID"] for member in cluster.read_members().values()} == ids
    cluster.ctl("defrag", "--cluster")
    cluster.ctl("snapshot", "save", "/tmp/saved.db")
