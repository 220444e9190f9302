"""A member that has lost log entries does not help a lagging peer to become leader."""

import re
import shlex
import shutil

import pytest

from tests.support.faults.repairs import (
    GATE_OFF,
    break_store,
    check_same_keys,
    count_repairs,
    link_store,
    put_keys,
    read_keys,
    run_to_exit,
    start_cluster,
    start_until,
)
from tests.support.patience import wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=3)

EXISTING = "--initial-cluster-state=existing"
GOES_ON = "goes on under its old ID"


def empty(member):
    member.kill()
    shutil.rmtree(member.data_dir)


def roll_back(cluster, member):
    """Let it lose ten writes that it has acknowledged."""
    member.stop()
    image = shutil.copytree(member.data_dir, cluster.folder / "image")
    member.start()
    put_keys(cluster, member, "lost", 10)
    empty(member)
    image.rename(member.data_dir)


def leader_first(cluster):
    leader = wait_until(cluster.leader, ignoring=(LookupError, RuntimeError))
    return sorted(cluster.members, key=lambda member: member is not leader)


@pytest.mark.parametrize("upstream_count", [0, 2])
def test_an_emptied_member_waits_for_the_only_copy_of_a_write(tmp_path, upstream_count):
    with start_cluster(tmp_path, others=[reference_binary("etcd")] * upstream_count) as cluster:
        emptied, holder, lagging = cluster.members
        put_keys(cluster, lagging, "old", 2)
        lagging.stop()
        put_keys(cluster, emptied, "new", 1)
        holder.kill()
        empty(emptied)
        start_until(lagging, "is starting a new election")

        emptied.flags = [EXISTING]
        start_until(emptied, "no answer from m1")
        holder.start()

        emptied.wait_until_healthy()
        assert emptied.count(GOES_ON) == 1
        check_same_keys(cluster, 3)


def test_two_emptied_members_do_not_wait_for_each_other(tmp_path):
    with start_cluster(tmp_path) as cluster:
        holder, *others = cluster.members
        put_keys(cluster, holder, "key", 3)
        for member in others:
            empty(member)
        holder.stop()
        start_until(holder, "is starting a new election")

        for member in others:
            member.restart(flags=[EXISTING], wait=False)

        cluster.wait_until_healthy()
        check_same_keys(cluster, 3)


def test_members_whose_data_returns_do_not_wait(tmp_path):
    with start_cluster(tmp_path) as cluster:
        other, *moved = cluster.members
        put_keys(cluster, other, "key", 3)
        for member in moved:
            member.kill()
            disk = member.data_dir.rename(tmp_path / f"disk of {member.name}")
            assert "has already been bootstrapped" in run_to_exit(member)[1]
            shutil.copytree(disk, member.data_dir, dirs_exist_ok=True)
        other.kill()

        for member in moved:
            member.start(wait=False)

        assert [len(read_keys(cluster, member)) for member in moved] == [3, 3]


def test_a_late_mount_ends_the_wait(tmp_path):
    with start_cluster(tmp_path) as cluster:
        member, _, gone = cluster.members
        put_keys(cluster, member, "key", 3)
        gone.kill()
        member.kill()
        disk = member.data_dir.rename(tmp_path / "disk")
        member.flags = [EXISTING]
        start_until(member, "may have the only copy of a write")

        shutil.rmtree(member.data_dir)
        disk.rename(member.data_dir)

        assert len(read_keys(cluster, member)) == 3 and not member.count(GOES_ON)


def test_a_refused_member_does_not_found_later_and_the_advice_works(tmp_path):
    with start_cluster(tmp_path) as cluster:
        emptied, *others = cluster.members
        for member in others:
            put_keys(cluster, member, "key", 2)
        empty(emptied)
        code, log = run_to_exit(emptied)
        assert code == 1 and "has already been bootstrapped" in log and "Traceback" not in log

        with others[0].running.paused(), others[1].running.paused():
            start_until(emptied, "may have the cluster's data")
        empty(emptied)

        put_keys(cluster, others[0], "key", 2)
        for command in re.findall("`etcdctl ([^`]*)`", log)[-2:]:
            cluster.ctl(*shlex.split(command), at=others[0])
        put_keys(cluster, others[1], "key", 2)
        emptied.restart(flags=[EXISTING])
        assert not emptied.count(GOES_ON)
        check_same_keys(cluster, 2)


def test_a_rolled_back_member_remembers_it(tmp_path):
    with start_cluster(tmp_path, steady=True) as cluster:
        leader, member, _ = leader_first(cluster)
        roll_back(cluster, member)

        code, log = run_to_exit(member)
        assert code == 1 and "tocommit" in log and "etcdctl member remove" in log and "Traceback" not in log
        leader.kill()
        start_until(member, f"no answer from {leader.name}")

        member.stop()
        member.flags = [GATE_OFF]
        start_until(member, "serving peer traffic")


def test_a_repair_does_not_hide_a_rollback(tmp_path):
    with start_cluster(tmp_path, steady=True) as cluster:
        _, member, _ = leader_first(cluster)
        put_keys(cluster, member, "key")
        roll_back(cluster, member)
        break_store(member)

        member.start()

        assert member.count(GOES_ON) == 1
        check_same_keys(cluster, 35)


def test_with_auto_join_it_takes_a_new_id(tmp_path):
    with start_cluster(tmp_path, steady=True) as cluster:
        _, member, other = leader_first(cluster)
        ids = {cluster.member_ids()[member.name]}
        member.flags = [*member.flags, "--auto-join"]
        roll_back(cluster, member)
        assert run_to_exit(member)[0] == 1
        start_until(member, "is a voter")
        ids.add(cluster.member_ids()[member.name])

        volume = link_store(member)
        other.stop()
        [segment] = member.data_dir.glob("member/wal/*.wal")
        with segment.open("r+b") as file:
            file.seek(30)
            file.write(b"corrupt")
        start_until(member, "auto-join: waiting")
        assert segment.exists()  # no quorum has removed the old ID yet
        other.start()
        wait_until(lambda: member.count("is a voter") == 2, member.running.log_tail)

        assert len(ids | {cluster.member_ids()[member.name]}) == 3
        assert len(list(member.data_dir.glob("member/lost-*/wal/*.wal"))) == count_repairs(member) == 2
        assert (member.data_dir / "member/snap/db").samefile(volume / "db")
        assert [path.stat().st_size > 0 for path in member.data_dir.glob("member/lost-*/snap/db")] == [True, True]
        check_same_keys(cluster, 10)
