"""Upstream's procedure for NOSPACE, run with upstream's etcdctl: compact, defragment, disarm."""

import json
import random
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest

import etcdkit
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import released_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

MIB = 1 << 20
VALUE = b"x" * 500
FLAGS = (f"--quota-backend-bytes={8 * MIB}", "--snapshot-count=20", "--experimental-snapshot-catchup-entries=5")


def start_cluster(tmp_path, size):
    return start_etcd_cluster(tmp_path, size, binaries=[ours_binary("etcd")] * size, flags=FLAGS, steady=True)


def fill(member):
    """Write until the quota is reached; half of the revisions become old. Return the acknowledged keys."""
    rng, written = random.Random(member.name), set()
    with etcdkit.Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
        with pytest.raises(etcdkit.EtcdError, match="database space exceeded"):
            for batch in count():
                keys = [f"hot/{n}" if rng.random() < 0.5 else f"{member.name}/{batch}/{n}" for n in range(50)]
                client.txn().then(*[etcdkit.put(key, VALUE) for key in keys]).commit()
                written.update(keys)
    return written


def status_of(member):
    with etcdkit.Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
        return client.rpc.maintenance.status()


def keys_of(cluster):
    return set(cluster.ctl("get", "", "--prefix", "--keys-only").split())


def recover(cluster):
    wait_until(lambda: "NOSPACE" in cluster.ctl("alarm", "list"))
    revision = json.loads(cluster.ctl("get", "any", "-w", "json"))["header"]["revision"]
    cluster.ctl("compact", str(revision))
    for member in cluster.members:
        with etcdkit.Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
            client.get("any")  # it has applied the compaction, even on a busy machine
    cluster.ctl("defrag")
    cluster.ctl("alarm", "disarm")


def test_three_full_members_recover_and_a_new_one_is_as_small(tmp_path):
    with start_cluster(tmp_path, 3) as cluster:
        with ThreadPoolExecutor() as pool:
            written = set().union(*pool.map(fill, cluster.members))

        recover(cluster)

        keys = keys_of(cluster)
        sizes = [status_of(member).dbSize for member in cluster.members]
        assert written <= keys
        assert max(sizes) <= 1.25 * sum(len(key) + len(VALUE) for key in keys)
        joined = cluster.add_member(binary=ours_binary("etcd"))
        wait_until(lambda: joined.count("applied snapshot"))
        assert status_of(joined).dbSize <= 1.02 * max(sizes)  # its first commits take a few pages
        for number in range(10):
            cluster.ctl("put", f"new/{number}", "x" * 100_000)
        assert not cluster.ctl("alarm", "list").strip()


def test_the_previous_release_opens_a_repacked_store(tmp_path):
    released = released_etcd()
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        written = fill(member)
        recover(cluster)
        before = cluster.ctl("get", "", "--prefix")

        member.restart(binary=released)

        assert cluster.ctl("get", "", "--prefix") == before and not member.count("self-repair:")
        cluster.ctl("put", "new", "1")
        cluster.ctl("defrag")
        assert keys_of(cluster) >= written | {"new"}
