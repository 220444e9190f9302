"""--force-new-cluster bumps the revision if it drops a voter that may have had later writes."""

import shutil
import subprocess

import pytest

from etcdkit.base.errors import Compacted, EtcdError
from tests.support.faults.repairs import (
    INSTALLED,
    REBUILT,
    check_same_keys,
    put_keys,
    read_keys,
    run_to_exit,
    store_of,
    truncate_store,
)
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)

BUMP = 1_000_000_000
OURS = ours_binary("etcd")
BUMPED = "bumped and compacted the revision"


def force_survivor(cluster):
    """It has three keys, and lacks five."""
    survivor, *lost = cluster.members
    put_keys(cluster, survivor, "kept", 3)
    survivor.kill()
    put_keys(cluster, lost[0], "lost", 5)
    for member in lost:
        member.kill()
        cluster.members.remove(member)
    survivor.restart(flags=["--force-new-cluster"])
    return survivor


def measure_bump(cluster, member):
    """Return the revisions that no put explains. Versions count the puts, because an election may repeat one."""
    with cluster.client(member) as client:
        found = wait_until(lambda: client.kv.get(b"", prefix=True), ignoring=EtcdError)
    assert found.header.revision == max(kv.mod_revision for kv in found.kvs)
    return found.header.revision - 1 - sum(kv.version for kv in found.kvs)


def test_joiners_get_the_bumped_store_also_after_a_kill(tmp_path):
    with start_etcd_cluster(tmp_path, 3, binaries=[OURS] * 3, password="secret") as cluster:
        survivor = force_survivor(cluster)
        with cluster.client() as client, pytest.raises(Compacted):
            client.kv.get(b"kept/0", revision=4)
        put_keys(cluster, survivor, "new", 1)
        for flags in (["--force-new-cluster"], []):
            survivor.kill()
            survivor.restart(flags=flags)

        for binary in (OURS, reference_binary("etcd")):
            joiner = cluster.add_member(binary=binary)
            if not joiner.is_ours:
                joiner.restart()  # 3.5.1 accepts no token after a snapshot has turned authentication on
            put_keys(cluster, joiner, joiner.name, 1)

        check_same_keys(cluster, 6)
        assert read_keys(cluster, survivor)[b"new/0"][1] > BUMP == measure_bump(cluster, survivor)
        assert survivor.count(BUMPED) == 1

        truncate_store(survivor)  # its short WAL would be replayed if it still began at the first entry
        survivor.start()

        check_same_keys(cluster, 6)
        assert survivor.count(INSTALLED) and not survivor.count(REBUILT)


def test_a_lost_store_is_not_rebuilt_without_the_bump(tmp_path):
    with start_etcd_cluster(tmp_path, 3, binaries=[OURS] * 3) as cluster:
        survivor = force_survivor(cluster)
        put_keys(cluster, survivor, "new", 1)
        survivor.kill()
        survivor.flags = []
        store_of(survivor).unlink()

        code, log = run_to_exit(survivor)

        assert code == 1 and REBUILT not in log and "etcdutl snapshot restore" in log


@pytest.mark.parametrize("other", [None, "learner", "never started"])
def test_the_history_stays_if_no_other_voter_has_started(tmp_path, other):
    with start_etcd_cluster(tmp_path, 1, binaries=[OURS]) as cluster:
        [member] = cluster.members
        put_keys(cluster, member, "kept", 3)
        if other:
            cluster.add_member(binary=OURS, learner=other == "learner", start=False)
            cluster.members.pop()

        member.restart(flags=["--force-new-cluster"])

        assert len(read_keys(cluster, member, revision=2)) == 1
        assert not member.count(BUMPED)


@pytest.mark.parametrize("size", [1, 2])
def test_a_copy_by_backup_is_bumped_if_its_source_had_other_voters(tmp_path, size):
    with start_etcd_cluster(tmp_path, size, binaries=[OURS] * size) as cluster:
        member, copy = cluster.members[0], tmp_path / "copy"
        put_keys(cluster, member, "kept", 3)
        for each in cluster.members:
            each.kill()
        del cluster.members[1:]
        flags = [f"--data-dir={member.data_dir}", f"--backup-dir={copy}", "--with-v3"]
        subprocess.run([ours_binary("etcdutl"), "backup", *flags], check=True)
        shutil.rmtree(member.data_dir)
        copy.rename(member.data_dir)

        for _ in range(2):
            member.restart(flags=["--force-new-cluster"])

        put_keys(cluster, member, "new", 1)
        assert len(read_keys(cluster, member)) == 4
        assert measure_bump(cluster, member) == (BUMP if size > 1 else 0)
