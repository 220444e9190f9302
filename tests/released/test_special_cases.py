"""The directories of special_cases.py open whole."""

import shutil
from contextlib import contextmanager

import pytest

from tests.released.special_cases import LONG_LOG_PUTS, MIB, run_v2, write_v2_backup
from tests.support.faults.repairs import check_same_keys, open_files, put_keys
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until

pytestmark = pytest.mark.slow(order=5)


@contextmanager
def stopped_member(tmp_path, data_dir, **options):
    """Yield a cluster and its only member, whose next start finds `data_dir`."""
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], **options) as cluster:
        [member] = cluster.members
        member.stop()
        member.log_path.unlink()
        shutil.rmtree(member.data_dir)
        data_dir.rename(member.data_dir)
        yield cluster, member


@pytest.fixture
def stored(archives, tmp_path):
    (tmp_path / "stored").mkdir()
    return lambda name: archives.copy(name, tmp_path / "stored", "m0.etcd")


@pytest.mark.parametrize(("release", "later_count"), [("0.5.0", 0), (None, 3)])
def test_a_v2_backup_with_a_copy_of_the_store(stored, tmp_path, release, later_count):
    if release:
        backup = stored(f"etcdkit-{release}-v2-backup")
    else:
        backup = write_v2_backup(ours_binary("etcd"), tmp_path / "stored", later_count)
    with stopped_member(tmp_path, backup) as (cluster, member):
        member.restart(flags=["--enable-v2", "--force-new-cluster"])
        put_keys(cluster, member, "new", 1)
        member.restart(flags=["--enable-v2"])

        check_same_keys(cluster, 26 + later_count)
        assert run_v2(member, "get", "old") == b"kept\n" and len(cluster.member_ids()) == 1


def test_a_long_log_is_replayed_in_little_memory(stored, tmp_path):
    with stopped_member(tmp_path, stored("etcdkit-0.5.0-long-log"), memory_bytes=1024 * MIB) as (cluster, member):
        member.memory.peak_bytes = 0

        member.start(wait=False)
        member.wait_until_healthy()

        assert 0 < member.memory.peak_bytes < 100 * MIB
        with cluster.client() as client:
            assert client.kv.get(b"key").kvs[0].value == bytes([LONG_LOG_PUTS - 1]) * MIB
        wait_until(lambda: member.count("saved snapshot"), "a snapshot for the replayed bytes")
        # A purge frees no space while a segment is open.
        oldest = str(min(member.data_dir.glob("member/wal/*.wal")))
        wait_until(lambda: oldest not in open_files(member.running.pid), "the oldest segment to be closed")


def test_a_learner_that_1_0_0_has_forced_becomes_the_only_voter(stored, tmp_path):
    with stopped_member(tmp_path, stored("etcdkit-1.0.0-forced-learner"), password="secret") as (cluster, member):
        for flags in (["--force-new-cluster"], []):
            member.restart(flags=flags)
            wait_until(lambda: list(member.data_dir.glob("member/snap/*.snap")))

            assert cluster.ctl("get", "key") == "key\nkept\n"
            assert cluster.ctl("put", "new", "value") == "OK\n"
            [row] = cluster.ctl("member", "list").splitlines()
            assert row.endswith(f"{member.client_url}, false")
