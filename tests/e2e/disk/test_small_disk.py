"""Work that writes a large file, on a disk with little room: it succeeds or fails alone, and leaves nothing.

Each kind runs twice in a row, under writes, with 0.2, 0.8 and 1.5 times the store's size free.
"""

import json
import os
import re
import shutil
import threading
import urllib.request
from contextlib import contextmanager, suppress

import pytest

from etcdkit import Client, EtcdError
from etcdkit.server.bootstrap.from_snapshot import check_digest
from tests.e2e.writers import Ledger
from tests.support.harness import start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.small_disk import MIB, small_disk
from tests.support.storage.stored import read_consistent_index

pytestmark = pytest.mark.slow(order=5)

STORE_BYTES = 16 * MIB
DISK_BYTES = 64_000_000 + 5 * STORE_BYTES
SHARES = (0.2, 0.2, 0.8, 0.8, 1.5, 1.5)
NO_SPACE = "no space left on device"
OWN_FILES = ["0000000000000000-0000000000000000.wal", "db"]
# The space guard would shorten the WAL, whose next segment would then need the room that these tests measure.
UNGUARDED = "--reclaim-space-at-percent=0"
SHORT_LOG = ("--experimental-snapshot-catchup-entries=5",)


def has_only_named_files(disk):
    """A replaced store has no name, and keeps its space until it is closed."""
    with suppress(FileNotFoundError):
        named = sum(path.stat().st_blocks * 512 for path in disk.path.rglob("*"))
        return not any(disk.path.rglob("db.tmp.*")) and shutil.disk_usage(disk.path).used - named < MIB
    return False


def wait_tidy(disk):
    """Wait until the replaced store has given its space back."""
    wait_until(lambda: has_only_named_files(disk))
    assert disk.large_files() == OWN_FILES


def metric(member, name):
    with urllib.request.urlopen(f"{member.client_url}/metrics", timeout=PATIENCE_SECONDS) as answer:
        return float(re.search(rf"^{name} (\S+)", answer.read().decode(), re.MULTILINE)[1])


def fill(client, member):
    """Return when the store is on the disk."""
    for number in range(STORE_BYTES // MIB):
        client.put(f"large/{number}", os.urandom(MIB))
    wait_until(lambda: max(path.stat().st_size for path in member.data_dir.rglob("db")) > STORE_BYTES)


@contextmanager
def under_writes(endpoint):
    """No write may fail, and all of them must be there at the end."""
    ledger, is_over, errors = Ledger(), threading.Event(), []

    def write():
        with Client(endpoint, timeout=PATIENCE_SECONDS) as client:
            while not is_over.wait(0.05):
                key = b"small/%d" % len(ledger.acknowledged)
                try:
                    ledger.note(key, key, client.put(key, key))
                except EtcdError as error:
                    errors.append(error)
                    return

    writer = threading.Thread(target=write)
    writer.start()
    try:
        ledger.wait_for(1)
        yield
        ledger.wait_for(len(ledger.acknowledged) + 1)
    finally:
        is_over.set()
        writer.join()
    assert errors == []
    ledger.check(endpoint)


@contextmanager
def filled_member(tmp_path, *flags, on_disk="m0"):
    """Yield a cluster of one, a client and the small disk, which belongs to the member named `on_disk`."""
    ours, disk = ours_binary("etcd"), (on_disk, DISK_BYTES)
    with (
        start_etcd_cluster(tmp_path, 1, binaries=[ours], flags=[UNGUARDED, *flags], small_disk=disk) as cluster,
        Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client,
    ):
        fill(client, cluster.members[0])
        with under_writes(cluster.endpoints):
            yield cluster, client, cluster.disk


def test_a_backup_needs_no_room(tmp_path):
    with filled_member(tmp_path) as (_, client, disk):
        for share in SHARES:
            disk.leave_free(share * STORE_BYTES)
            client.maintenance.save_snapshot(tmp_path / "backup.db")
            check_digest(tmp_path / "backup.db", check_hash=True)
            assert read_consistent_index(tmp_path / "backup.db") > STORE_BYTES // MIB
            assert disk.large_files() == OWN_FILES


def test_a_defragmentation_runs_only_with_the_room_that_the_metrics_name(tmp_path):
    with filled_member(tmp_path) as (cluster, client, disk):
        member = cluster.members[0]
        for share in (*SHARES, 1.05):
            disk.leave_free(share * STORE_BYTES)
            has_room = metric(member, "etcdkit_disk_free_bytes") >= metric(member, "etcdkit_defrag_needed_bytes")
            assert has_room == (share == 1.5)
            if has_room:
                client.maintenance.defragment(member.endpoint)
            else:
                with pytest.raises(EtcdError, match=NO_SPACE):
                    client.maintenance.defragment(member.endpoint)
            wait_tidy(disk)


@contextmanager
def leader_and_learner(tmp_path, *, on_disk):
    """Yield the leader, the learner, which is stopped, a client and the disk."""
    with filled_member(tmp_path, *SHORT_LOG, on_disk=on_disk) as (cluster, client, disk):
        learner = cluster.add_member(learner=True, start=False, binary=ours_binary("etcd"), flags=[UNGUARDED])
        yield cluster.members[0], learner, client, disk


def leave_behind(learner, client):
    """Kill the learner, and write until it needs a snapshot. Return the revision."""
    learner.kill()
    return max(client.put("counter", str(number)) for number in range(220))


def wait_caught_up(learner, revision, *, snapshots):
    wait_until(lambda: learner.count('"applied snapshot"') >= snapshots)

    # OSError: its port is not open yet.
    wait_until(lambda: metric(learner, "etcd_debugging_mvcc_current_revision") >= revision, ignoring=OSError)


def test_a_snapshot_for_a_follower_needs_no_room(tmp_path):
    with leader_and_learner(tmp_path, on_disk="m0") as (leader, learner, client, disk):
        for share in SHARES:
            revision = leave_behind(learner, client)
            applied = learner.count('"applied snapshot"')
            disk.leave_free(share * STORE_BYTES)
            learner.start(wait=False)
            wait_caught_up(learner, revision, snapshots=applied + 1)
            assert disk.large_files() == OWN_FILES
        assert leader.count(NO_SPACE) == 0


def test_a_follower_refuses_a_snapshot_until_it_has_room_and_keeps_no_file(tmp_path):
    with leader_and_learner(tmp_path, on_disk="m1") as (_, learner, client, disk):
        revision = leave_behind(learner, client)
        learner.start(wait=False)
        wait_caught_up(learner, revision, snapshots=1)
        wait_tidy(disk)
        for shares in ((0.2, 0.2, 0.8, 0.8, 1.2), ()):
            revision = leave_behind(learner, client)
            applied = learner.count('"applied snapshot"')
            disk.leave_free((shares[0] if shares else 1.5) * STORE_BYTES)
            learner.start(wait=False)
            for share in shares:
                disk.leave_free(share * STORE_BYTES)
                refusals = learner.count(NO_SPACE)
                wait_until(lambda refusals=refusals: learner.count(NO_SPACE) > refusals)
                assert disk.large_files() == OWN_FILES
            if shares:
                disk.leave_free(1.5 * STORE_BYTES)
            wait_caught_up(learner, revision, snapshots=applied + 1)
            wait_tidy(disk)
        assert learner.count("ignored snapshot") == 0


def test_a_start_on_a_full_disk_names_the_disk(tmp_path):
    with small_disk(tmp_path / "disk", DISK_BYTES) as disk:
        disk.leave_free(MIB)
        member = start_etcd(tmp_path, data_dir=disk.path / "data", binary=ours_binary("etcd"), wait=False)
        with member:
            assert member.process.wait(PATIENCE_SECONDS) == 1
        assert disk.large_files() == []
    words = json.loads(member.log_path.read_text().splitlines()[-1])
    assert words["msg"] == "cannot use the data directory" and NO_SPACE in words["error"].lower()
