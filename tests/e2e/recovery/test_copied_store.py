"""Runbooks for upstream that copy `member/snap/db` from a healthy peer, or from an old backup."""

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

pytestmark = pytest.mark.slow(order=5)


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
