"""`make sizes`: three members under the limits of each size in the manual, with the store of that many pods."""

import os
import re
from contextlib import contextmanager

import pytest

from benchmarks.clients.protocol import ready_client
from benchmarks.full_size.objects import PODS, SCALES, load
from benchmarks.full_size.steps import corrupt
from benchmarks.memory_limit import NOT_ENFORCED, memory_limit
from benchmarks.turns import running_on
from etcdkit.base.errors import EtcdError
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.faults.repairs import CONFIRMED, INSTALLED, store_of
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.reference import REPOSITORY
from tests.support.small_disk import MIB

pytestmark = pytest.mark.skipif(not os.environ.get("ETCDKIT_SIZES"), reason="it takes all cores: `make sizes` runs it")

UNITS = {"": 1, "MiB": MIB, "GiB": 1024 * MIB}
STEP_SECONDS_MAX = 600


def read_row(name):
    page = (REPOSITORY / "docs/deploy/production.md").read_text()
    [row] = re.findall(rf"^\| {name} (\|.*)", page, re.MULTILINE)
    return [int(number.replace(",", "")) * UNITS[unit] for number, unit in re.findall(r"\| ([\d,]+) (\w*)", row)]


@contextmanager
def updating(member, scale):
    with ready_client("pods", scale.updates_at(member.endpoint)) as updater:
        updater.begin()
        yield
        updates = updater.end()
    print(f"\n{len(updates.times)} updates, {updates.failed} failed, the longest took {max(updates.times):.1f} s")
    assert not updates.failed


def reclaim_space(cluster):
    with cluster.client(timeout=STEP_SECONDS_MAX) as client:
        client.kv.compact(client.kv.get(PODS).header.revision, physical=True)
    for member in cluster.members:
        with cluster.client(member) as client:
            client.maintenance.defragment(timeout=STEP_SECONDS_MAX)


def repair(member):
    """The corrupt store keeps its size, so the disk must hold two."""
    member.stop()
    corrupt(store_of(member))
    member.start(wait=False)
    for text in (INSTALLED, CONFIRMED):
        wait_until(lambda text=text: member.count(text), member.running.log_tail, needs=member.running.process)


def read_hash(cluster, member, pods):
    with cluster.client(member) as client:
        found = wait_until(lambda: client.kv.get(PODS, prefix=True, count_only=True), ignoring=EtcdError)
        assert found.count == pods
        return client.maintenance.hash_kv(found.header.revision).hash


@pytest.mark.timeout(3 * STEP_SECONDS_MAX)
@pytest.mark.parametrize("scale", SCALES[:3], ids=lambda scale: scale.name)
def test_a_size_of_the_manual_is_enough(scale, tmp_path):
    pods, updates_per_second, cores, memory_bytes, quota_bytes, disk_bytes = read_row(scale.name)
    assert (pods, updates_per_second) == (scale.pods, scale.updates_per_second)
    with memory_limit(memory_bytes) as limit:
        assert limit.is_enforced, NOT_ENFORCED
    with (
        running_on(sorted(os.sched_getaffinity(0))[:cores]),
        start_etcd_cluster(
            tmp_path,
            3,
            binaries=[ours_binary("etcd")] * 3,
            flags=[f"--quota-backend-bytes={quota_bytes}"],
            memory_bytes=memory_bytes,
            disk_bytes=disk_bytes,
        ) as cluster,
    ):
        with BlockingChannel(cluster.leader().endpoint) as channel:
            load(channel, scale)
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)

        with updating(leader, scale):
            follower.kill()
            follower.restart()
            reclaim_space(cluster)
            repair(follower)

        assert len({read_hash(cluster, member, pods) for member in cluster.members}) == 1
        assert not any(member.memory.kills for member in cluster.members)
        print("peak memory, MiB:", [member.memory.peak_bytes // MIB for member in cluster.members])
