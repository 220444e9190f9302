"""A start does not load the WAL into memory, also if no snapshot has shortened it."""

import os
from contextlib import suppress
from pathlib import Path

import pytest

from etcdkit import Client
from tests.support.faults.repairs import REBUILT, put_keys, store_of
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import released_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

MIB = 1 << 20
PUTS = 200


def open_files(pid):
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            yield os.readlink(link)


def test_a_long_log_of_an_earlier_release_is_replayed_in_little_memory(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[released_etcd("0.5.0")], memory_bytes=1024 * MIB) as cluster:
        (member,) = cluster.members
        with Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
            for number in range(PUTS):
                client.put("key", bytes([number]) * MIB)
        member.stop()
        member.memory.peak_bytes, snapshots = 0, member.count("saved snapshot")

        member.restart(binary=ours_binary("etcd"), wait=False)
        member.wait_until_healthy()

        assert 0 < member.memory.peak_bytes < 100 * MIB
        with Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
            assert client.get("key").value == bytes([PUTS - 1]) * MIB
        wait_until(lambda: member.count("saved snapshot") > snapshots, "a snapshot for the replayed bytes")
        # A purge frees no space while a segment is open.
        oldest = str(min(member.data_dir.glob("member/wal/*.wal")))
        wait_until(lambda: oldest not in open_files(member.running.pid), "the oldest segment to be closed")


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
