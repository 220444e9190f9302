"""Runbooks for upstream that copy `member/snap/db`: into a backup of the v2 API, or from a healthy peer."""

import os
import re
import shlex
import shutil
import subprocess

import pytest

from tests.support.faults.repairs import (
    CONFIRMED,
    check_same_keys,
    put_keys,
    run_to_exit,
    start_cluster,
    start_until,
    store_of,
)
from tests.support.machine import released_etcd
from tests.support.ours import ours_binary

pytestmark = pytest.mark.slow(order=5)


def run_v2(member, *words):
    program = member.binary.with_name("etcdctl")
    command = [program, f"--endpoints={member.client_url}", "--timeout=60s", "--total-timeout=60s", *words]
    return subprocess.run(command, env=os.environ | {"ETCDCTL_API": "2"}, check=True, capture_output=True).stdout


@pytest.mark.parametrize(("release", "later_count"), [("0.5.0", 0), (None, 3)])
def test_a_v2_backup_with_a_copy_of_the_store(tmp_path, release, later_count):
    others = [released_etcd(release)] if release else []
    with start_cluster(tmp_path, 1, others=others, flags=["--enable-v2"]) as cluster:
        [member], backup = cluster.members, tmp_path / "backup"
        run_v2(member, "set", "old", "kept")
        put_keys(cluster, member, "key")
        run_v2(member, "backup", f"--data-dir={member.data_dir}", f"--backup-dir={backup}")
        put_keys(cluster, member, "later", later_count)
        member.stop()
        shutil.copy(store_of(member), backup / "member/snap")
        shutil.rmtree(member.data_dir)
        backup.rename(member.data_dir)
        member.binary = ours_binary("etcd")

        member.restart(flags=["--enable-v2", "--force-new-cluster"])
        put_keys(cluster, member, "new", 1)
        member.restart(flags=["--enable-v2"])

        check_same_keys(cluster, 26 + later_count)
        assert run_v2(member, "get", "old") == b"kept\n" and len(cluster.member_ids()) == 1


def test_the_advice_for_a_copy_of_a_peers_store(tmp_path):
    with start_cluster(tmp_path) as cluster:
        member, peer, _ = cluster.members
        put_keys(cluster, member, "key")
        member.stop()
        put_keys(cluster, peer, "later", 5)
        shutil.copy(store_of(peer), store_of(member))

        code, log = run_to_exit(member)
        assert code == 1
        subprocess.run(shlex.split(re.search("`(mv [^`]*)`", log)[1]), check=True)
        start_until(member, CONFIRMED)

        check_same_keys(cluster, 30)


def test_an_old_copy_of_its_own_store_is_repaired_once_it_is_moved_away(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        member.stop()
        shutil.copy(store_of(member), tmp_path / "old.db")
        member.start()
        put_keys(cluster, member, "key")
        member.stop()
        shutil.copy(tmp_path / "old.db", store_of(member))

        code, log = run_to_exit(member)
        assert code == 1 and "the store has applied index" in log
        store_of(member).rename(tmp_path / "old.db")
        member.start()

        check_same_keys(cluster, 25)
