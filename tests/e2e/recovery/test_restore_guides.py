"""The restores of common guides and installers give one cluster, or none. They pass no flag for a bump."""

import re
import shutil

import pytest

from tests.e2e.recovery.restores import (
    ETCDUTL,
    OTHER_CLUSTER,
    back_up_and_stop,
    flags_of,
    list_for,
    restore,
    run_restore,
    run_v2,
    save,
    start_all,
)
from tests.support.faults.repairs import check_same_keys, put_keys, read_keys, run_to_exit, start_cluster, start_until
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=3)

BUMP = 1_000_000_000
ETCDCTL = ours_binary("etcdctl")
WAITS = "restored without --initial-cluster, and waits for its peers"
OTHER_DATA = "has other data or flags"


def check_one_cluster(cluster, *, revision_min=BUMP):
    for member in cluster.members:
        put_keys(cluster, member, member.name, 1)
    check_same_keys(cluster, 3 + len(cluster.members))
    assert read_keys(cluster, cluster.members[0])[b"m0/0"][1] > revision_min
    assert sorted(cluster.member_ids()) == [member.name for member in cluster.members]


@pytest.mark.parametrize("options", [{}, {"tls": True, "password": "secret"}], ids=["open", "secure"])
def test_three_restores_with_only_a_data_dir_give_one_cluster(tmp_path, options):
    with start_cluster(tmp_path, **options) as cluster:
        backup = back_up_and_stop(cluster)
        for member in cluster.members:
            restore(member, backup)
        first, second, _ = cluster.members
        start_until(first, "no answer from m1")
        start_until(second, WAITS)
        first.kill()
        second.stop()

        start_all(cluster)

        check_one_cluster(cluster)
        for member in cluster.members:
            member.kill()
        cluster.members.pop()  # later starts wait for nobody
        start_all(cluster)
        check_same_keys(cluster, 6)


def test_a_member_that_was_restored_with_all_flags_fits_in_with_its_v2_keys(tmp_path):
    with start_cluster(tmp_path) as cluster:
        run_v2(cluster.members[0], "set", "old", "kept")
        backup = back_up_and_stop(cluster)
        for member in cluster.members:
            restore(member, backup, *(flags_of(member) if member.name == "m2" else ()))

        start_all(cluster)

        check_one_cluster(cluster)
        assert run_v2(cluster.members[0], "get", "--quorum", "old") == b"kept\n"


def test_a_member_that_got_only_the_db_fits_in(tmp_path):
    with start_cluster(tmp_path) as cluster:
        backup = back_up_and_stop(cluster)
        for member in cluster.members:
            restore(member, backup)
        shutil.rmtree(cluster.members[2].data_dir / "member/wal")

        start_all(cluster)

        check_one_cluster(cluster)


def test_the_same_guide_with_upstreams_restore(tmp_path):
    with start_cluster(tmp_path) as cluster:
        backup = back_up_and_stop(cluster)
        for member in cluster.members:
            restore(member, backup, program=reference_binary("etcdutl"))

        start_all(cluster)

        check_one_cluster(cluster, revision_min=4)


def test_members_with_different_snapshots_wait_until_that_is_mended(tmp_path):
    with start_cluster(tmp_path) as cluster:
        older = save(cluster, "older.db")
        backup = back_up_and_stop(cluster)
        first, second, odd = cluster.members
        for member, source in ((first, backup), (second, backup), (odd, older)):
            restore(member, source)
            member.start(wait=False)
        wait_until(lambda: first.count(f"m2 {OTHER_DATA}") and odd.count(f"m0 {OTHER_DATA}"), odd.running.log_tail)

        odd.stop()
        restore(odd, backup)
        odd.start()

        check_one_cluster(cluster)


def test_an_empty_founder_and_restored_members_wait_for_each_other(tmp_path):
    with start_cluster(tmp_path) as cluster:
        backup = back_up_and_stop(cluster)
        restored, *empty = cluster.members
        restore(restored, backup)
        start_until(restored, WAITS)
        for member in empty:
            shutil.rmtree(member.data_dir)
            start_until(member, f"m0 ({restored.peer_url}: it was restored with other data or flags)")
        wait_until(lambda: restored.count("m1 has no data"), restored.running.log_tail)

        for member in empty:
            member.stop()
            restore(member, backup)
            member.start(wait=False)

        check_one_cluster(cluster)


def test_kubeadm_where_each_host_lists_the_earlier_ones(tmp_path):
    with start_cluster(tmp_path, tls=True) as cluster:
        backup = back_up_and_stop(cluster)
        first, *later = cluster.members
        for count, member in enumerate(cluster.members, 1):
            list_for(member, *cluster.members[:count])
            restore(member, backup)
        for member in later:
            member.flags = ["--initial-cluster-state=existing"]
            start_until(member, WAITS)

        first.start()

        assert len(read_keys(cluster, first)) == 3
        for member in later:
            wait_until(lambda member=member: member.count(f"m0 {OTHER_DATA}"), member.running.log_tail)
            assert not member.count("took the members")


def test_kubeadm_where_each_host_lists_only_itself(tmp_path):
    with start_cluster(tmp_path) as cluster:
        backup = back_up_and_stop(cluster)
        first, second, _ = cluster.members
        for member in (first, second):
            list_for(member, member)
            restore(member, backup)
        first.start()

        for _ in range(2):  # also once the first one is down
            code, log = run_to_exit(second)
            assert code == 1 and "which would make two clusters" in log
            first.stop()

        second.restart(flags=["--force-new-cluster"])
        assert len(read_keys(cluster, second)) == 3


def test_a_directory_keeps_its_single_member_after_its_first_election(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        restore(member, back_up_and_stop(cluster))
        member.start()
        put_keys(cluster, member, "new", 1)

        list_for(member, member, cluster.new_member())
        member.restart()

        assert read_keys(cluster, member)[b"new/0"][1] > BUMP
        assert member.count("the flag is ignored") and not member.count(WAITS)


def test_a_forced_start_ends_the_wait_and_others_join(tmp_path):
    with start_cluster(tmp_path) as cluster:
        backup = back_up_and_stop(cluster)
        del cluster.members[1:]
        [member] = cluster.members
        restore(member, backup)
        start_until(member, WAITS)

        member.restart(flags=["--force-new-cluster"])
        member.restart(flags=[])
        cluster.add_member(binary=member.binary)

        check_one_cluster(cluster)


@pytest.mark.parametrize("second_host", [0, 1])
def test_one_host_is_restored_and_others_join_also_a_second_time(tmp_path, second_host):
    with start_cluster(tmp_path, 1) as cluster:
        [first] = cluster.members
        restore(first, back_up_and_stop(cluster))
        first.start()
        cluster.add_member(binary=first.binary)
        check_one_cluster(cluster)
        backup = save(cluster, "second.db")
        member = cluster.members[second_host]
        member.kill()  # the other one runs on, without a quorum

        list_for(member, member)
        restore(member, backup)
        member.start()

        assert len(read_keys(cluster, member)) == 5


def test_a_start_alone_that_fails_before_its_election_binds_nothing(tmp_path):
    with start_cluster(tmp_path) as cluster:
        run_v2(cluster.members[0], "set", "old", "kept")
        backup = back_up_and_stop(cluster)
        for member in cluster.members:
            restore(member, backup)
        first = cluster.members[0]
        list_for(first, first)
        first.flags = ["--behave-as=3.6"]
        assert "disallowed custom content" in run_to_exit(first)[1]

        list_for(first, *cluster.members)
        first.flags = []
        start_all(cluster)

        check_one_cluster(cluster)


def test_a_restore_with_v2_keys_names_the_flag_that_lets_it_start_as_3_6(tmp_path, capfd):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        run_v2(member, "set", "old", "dropped")
        restore(member, back_up_and_stop(cluster))
        [flag] = re.findall(r"3\.6 or later.* (--v2-deprecation=\S+)", capfd.readouterr().err)

        member.restart(flags=["--behave-as=3.6", flag])

        assert len(read_keys(cluster, member)) == 3


def test_kubespray_saves_without_a_quorum_restores_one_member_and_adds_the_others(tmp_path):
    with start_cluster(tmp_path, tls=True, cluster_token="k8s_etcd") as cluster:
        survivor = cluster.members[0]
        put_keys(cluster, survivor, "kept", 3)
        while len(cluster.members) > 1:
            cluster.members.pop().kill()
        backup = tmp_path / "snapshot.db"
        cluster.ctl("snapshot", "save", str(backup), ctl=[str(ETCDCTL)])
        survivor.stop()

        list_for(survivor, survivor)
        restore(survivor, backup, *flags_of(survivor, "k8s_etcd"), program=ETCDCTL)
        survivor.flags = ["--initial-cluster-state=existing"]
        survivor.start()
        cluster.add_member(binary=survivor.binary)
        cluster.add_member(binary=reference_binary("etcd"))

        check_one_cluster(cluster)


def test_kubeasz_restores_with_the_old_token_and_a_host_misses_it(tmp_path):
    def restore_elsewhere_and_copy(member):
        shutil.rmtree(member.data_dir / "member")
        run_restore(ETCDUTL, backup, *flags_of(member, "etcd-cluster-0"))
        shutil.copytree(backup.parent / f"{member.name}.etcd/member", member.data_dir / "member")

    with start_cluster(tmp_path, cluster_token="etcd-cluster-0") as cluster:
        (tmp_path / "backups").mkdir()
        backup = back_up_and_stop(cluster).rename(tmp_path / "backups/snapshot.db")
        *restored, missed = cluster.members
        for member in restored:
            restore_elsewhere_and_copy(member)
            member.start(wait=False)
        start_until(missed, OTHER_CLUSTER)
        wait_until(lambda: restored[0].count(OTHER_CLUSTER), restored[0].running.log_tail)
        assert len(read_keys(cluster, restored[0])) == 3

        missed.stop()
        restore_elsewhere_and_copy(missed)
        missed.start()

        check_one_cluster(cluster)


@pytest.mark.parametrize("find", [ours_binary, reference_binary], ids=["ours", "upstream"])
@pytest.mark.parametrize("has_wal_dir", [False, True], ids=["RKE", "a forgotten --wal-dir"])
def test_each_host_restores_its_own_snapshot_of_an_idle_cluster(tmp_path, find, has_wal_dir):
    with start_etcd_cluster(tmp_path, 3, binaries=[find("etcd")] * 3) as cluster:
        put_keys(cluster, cluster.members[0], "kept", 3)
        for member in cluster.members:
            read_keys(cluster, member)
            cluster.ctl("snapshot", "save", str(tmp_path / f"{member.name}.db"), at=member)
        for member in cluster.members:
            member.kill()
            restore(member, tmp_path / f"{member.name}.db", *flags_of(member, cluster.token), program=find("etcdctl"))
            member.flags = [f"--wal-dir={tmp_path}/{member.name}.wal"] if has_wal_dir else []

        start_all(cluster)

        check_one_cluster(cluster, revision_min=BUMP if find is ours_binary else 0)


def test_members_that_got_only_the_db_of_different_restores_wait_until_that_is_mended(tmp_path):
    with start_cluster(tmp_path) as cluster:
        older = save(cluster, "older.db")
        backup = back_up_and_stop(cluster)
        for member, source in zip(cluster.members, (backup, backup, older), strict=True):
            restore(member, source, *flags_of(member))
            shutil.rmtree(member.data_dir / "member/wal")
            next(member.data_dir.glob("member/snap/*.snap")).unlink()
            member.start(wait=False)

        first, _, odd = cluster.members
        wait_until(lambda: first.count(f"m2 {OTHER_DATA}") and odd.count(f"m0 {OTHER_DATA}"), odd.running.log_tail)
        odd.stop()
        restore(odd, backup, *flags_of(odd))
        odd.start()

        check_one_cluster(cluster)
