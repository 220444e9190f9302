"""The leader of three members keeps its role through all routine work on a store of ETCDKIT_LARGE_CLUSTER_GB.

The store is smaller if the disk has no room for five of them. The members share the machine's memory.
"""

import dataclasses
import os
import shutil
import time
from contextlib import contextmanager

import pytest

from benchmarks.clients.protocol import ready_client
from benchmarks.full_size.deployment import QUOTA_BYTES, STEP_SECONDS_MAX
from benchmarks.full_size.objects import LARGEST_SCALES, PODS, PODS_END, load
from benchmarks.full_size.steps import corrupt
from etcdkit.base.errors import EtcdError
from etcdkit.transport.grpc.blocking import BlockingChannel
from tests.support.faults.repairs import CONFIRMED, INSTALLED, store_of
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

STORE_BYTES = float(os.environ.get("ETCDKIT_LARGE_CLUSTER_GB") or 0) * 1e9
pytestmark = pytest.mark.skipif(not STORE_BYTES, reason="`make step ARGS=large-cluster` runs it")

FLAGS = [f"--quota-backend-bytes={QUOTA_BYTES}"]
# Three stores, a corrupt one, and the room that a leader leaves when it keeps its log on disk.
STORES_ON_DISK = 5
# Until the compaction, the updates add to each store and to its log.
GROWTH = 1.2
PAGE_KEYS = 10_000
READY = "ready to serve client requests"


class Routine:
    """The steps. Each runs while pods are updated at the leader."""

    def __init__(self, cluster, scale):
        self.cluster = cluster
        self.scale = scale
        self.leader = cluster.members[0]
        self.term = self.read_status(self.leader).raftTerm
        self.faults = []

    def read_status(self, member):
        with self.cluster.client(member) as client:
            return wait_until(client.maintenance.status, ignoring=EtcdError)

    @contextmanager
    def step(self, name):
        """A fault does not end the run, which takes long."""
        began = time.monotonic()
        with ready_client("pods", self.scale.updates_at(self.leader.endpoint)) as updater:
            updater.begin()
            yield
            updates = updater.end()
        term_before, self.term = self.term, self.read_status(self.leader).raftTerm
        result = (
            f"{name}: {time.monotonic() - began:.0f} s, {updates.failed} of {len(updates.times)} updates failed, "
            f"the longest took {max(updates.times):.2f} s, term {self.term}"
        )
        print(result, flush=True)
        if updates.failed or self.term != term_before:
            self.faults.append(result)

    def wait_long(self, member, is_done):
        deadline = time.monotonic() + STEP_SECONDS_MAX
        while not is_done():
            member.check_alive()
            assert time.monotonic() < deadline, member.running.log_tail()
            time.sleep(1)

    def wait_logged(self, member, text, count=1):
        self.wait_long(member, lambda: member.count(text) >= count)

    def wait_current(self, member):
        revision = self.read_status(self.leader).header.revision
        self.wait_long(member, lambda: self.read_status(member).header.revision >= revision)

    def restart(self, member):
        """The start takes so long that the member may need a snapshot."""
        member.stop()
        starts = member.count(READY)
        member.start(wait=False)
        self.wait_logged(member, READY, starts + 1)
        self.wait_current(member)

    def join(self):
        member = self.cluster.add_member(binary=ours_binary("etcd"), learner=True, flags=FLAGS)
        self.wait_logged(member, "applied snapshot")
        self.wait_current(member)
        self.cluster.ctl_when_settled("member", "promote", f"{self.read_status(member).header.member_id:x}")

    def list_pods(self):
        start, revision, count = PODS, 0, 0
        with self.cluster.client(self.leader) as client:
            while True:
                page = client.kv.get(start, range_end=PODS_END, limit=PAGE_KEYS, revision=revision)
                count += len(page.kvs)
                if not page.more:
                    break
                start, revision = page.kvs[-1].key + b"\0", revision or page.header.revision
        assert count == self.scale.pods

    def read_snapshot(self):
        with self.cluster.client(self.leader, timeout=STEP_SECONDS_MAX) as client:
            size = sum(len(response.blob) for response in client.maintenance.snapshot())
        assert size > self.scale.pods * min(self.scale.pod_bytes)

    def compact(self):
        with self.cluster.client(self.leader, timeout=STEP_SECONDS_MAX) as client:
            client.kv.compact(self.read_status(self.leader).header.revision, physical=True)

    def defragment(self, member):
        with self.cluster.client(member) as client:
            client.maintenance.defragment(timeout=STEP_SECONDS_MAX)

    def repair(self, member):
        member.stop()
        corrupt(store_of(member))
        member.start(wait=False)
        self.wait_logged(member, INSTALLED)
        self.wait_logged(member, CONFIRMED)
        self.wait_current(member)


@pytest.mark.timeout(2 * STEP_SECONDS_MAX)
def test_the_leader_keeps_its_role(tmp_path):
    scale = LARGEST_SCALES[0]
    store_bytes = min(STORE_BYTES, shutil.disk_usage(tmp_path).free / (STORES_ON_DISK * GROWTH))
    scale = dataclasses.replace(scale, pods=int(scale.pods * store_bytes / scale.store_bytes))
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], flags=FLAGS) as cluster:
        with BlockingChannel(cluster.members[0].endpoint) as channel:
            load(channel, scale)
        routine = Routine(cluster, scale)
        print(f"\n{scale.pods:,} pods, {routine.read_status(routine.leader).dbSize / 1e9:.1f} GB")
        try:
            run_steps(routine)
        finally:
            for member in cluster.members:  # pytest keeps its folders
                member.kill()
                shutil.rmtree(member.data_dir)
    assert not routine.faults


def run_steps(routine):
    for _ in range(2):
        with routine.step("a new member"):
            routine.join()
    follower = routine.cluster.members[1]
    with routine.step("a follower's restart"):
        routine.restart(follower)
    with routine.step("a paged list"):
        routine.list_pods()
    with routine.step("a snapshot"):
        routine.read_snapshot()
    with routine.step("a compaction"):
        routine.compact()
    # One step, because a member frees its old store after the response.
    with routine.step("a defragmentation of each member"):
        for member in routine.cluster.members:
            routine.defragment(member)
    with routine.step("a follower's self-repair"):
        routine.repair(follower)
