"""A member with a corrupt store repairs itself at its next start, or changes nothing."""

import http.client
import json
import os
import shutil
import signal
import socket
import struct
import uuid
from contextlib import closing, suppress

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2
from etcdkit.server.datadir.record import RecordFile
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.faults.repairs import (
    CONFIRMED,
    FLAGS,
    GATE_OFF,
    INSTALLED,
    REBUILT,
    UNCONFIRMED,
    WAITING,
    accept_store,
    break_store,
    check_same_keys,
    count_repairs,
    diverge,
    forget_history,
    link_store,
    old_store_of,
    put_keys,
    read_files,
    read_keys,
    read_metric,
    run_to_exit,
    start_cluster,
    start_until,
    store_of,
    truncate_store,
)
from tests.support.harness import read_page
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary
from tests.support.small_disk import MIB
from tests.support.storage.stored import change_in_place, empty_key_in_place

pytestmark = pytest.mark.slow(order=2)

RESCUE = "etcdutl snapshot restore"


def post(url, path, headers):
    with closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=PATIENCE_SECONDS)) as connection:
        connection.request("POST", path, headers=headers)
        return connection.getresponse().status


def check_refused(member, text):
    before = read_files(member)
    code, log = run_to_exit(member)
    assert code == 1 and text in log and "Traceback" not in log, log
    assert read_files(member) == before


def test_a_running_member_exits_and_comes_back_with_its_id(tmp_path):
    with start_cluster(tmp_path, tls=True, password="secret") as cluster:
        member, other, _ = cluster.members
        ids = cluster.member_ids()
        put_keys(cluster, member, "key")
        forget_history(member)
        wait_until(lambda: b"value of key/24" in store_of(member).read_bytes())
        change_in_place(store_of(member), b"value of key/7", b"VALUE of key/7")
        with cluster.client(member) as client, suppress(EtcdError):
            list(client.maintenance.snapshot())
        assert member.running.process.wait(PATIENCE_SECONDS) == 1
        put_keys(cluster, other, "later", 5)

        member.stop()
        start_until(member, INSTALLED)
        member.kill()  # as a startup probe may; the download is kept
        member.start()

        assert member.count(INSTALLED) == 1 and cluster.member_ids() == ids
        check_same_keys(cluster, 30)
        wait_until(lambda: not old_store_of(member).exists())
        member.restart()
        assert [count_repairs(each) for each in cluster.members] == [1, 0, 0]


def test_a_newest_record_without_a_key_is_repaired(tmp_path):
    with start_cluster(tmp_path) as cluster:
        member = cluster.members[0]
        put_keys(cluster, member, "key")
        newest = max(revision for _, revision in read_keys(cluster, member).values())
        member.stop()
        empty_key_in_place(store_of(member), encode_revision(newest, 0))

        member.start()

        check_same_keys(cluster, 25)
        assert count_repairs(member) == 1


def test_writes_during_a_repair_cause_no_second_snapshot(tmp_path):
    with start_cluster(tmp_path, flags=["--experimental-snapshot-catchup-entries=5"], steady=True) as cluster:
        leader = cluster.leader()
        member = next(each for each in cluster.members if each is not leader)
        put_keys(cluster, member, "key")
        break_store(member)
        put_keys(cluster, leader, "key")
        # A large store starts slowly. Here, the member stays away because it refuses a v2 key in its new store.
        assert post(leader.client_url, "/v2/keys/queue", {}) == 201
        member.flags = [*leader.flags, "--enable-v2=false", "--v2-deprecation=write-only"]
        assert INSTALLED in run_to_exit(member)[1]
        snapshots = leader.count("sending merged snapshot")
        put_keys(cluster, leader, "later", 150)

        member.restart(flags=leader.flags)

        check_same_keys(cluster, 175)
        assert leader.count("sending merged snapshot") == snapshots


def test_a_store_that_crashes_lmdb_is_repaired(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        put_keys(cluster, member, "key")
        with cluster.client(member) as client:
            client.maintenance.defragment(timeout=PATIENCE_SECONDS)  # the file is then smaller than 64 KiB
        member.stop()
        # A node's flags and key size. LMDB then reads the page number of a large value from beyond the file.
        key = encode_revision(5, 0)
        change_in_place(store_of(member), struct.pack("<HH", 0, 17) + key, struct.pack("<HH", 1, 65534) + key)
        code, log = run_to_exit(member)
        assert code == 2 and "crashed with SIG" in log, log

        member.start()

        assert member.count(REBUILT) == 1
        check_same_keys(cluster, 25)


def test_a_crash_with_a_healthy_store_causes_no_repair(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        put_keys(cluster, member, "key")
        os.kill(member.running.pid, signal.SIGSEGV)
        assert member.running.process.wait(PATIENCE_SECONDS) == 2
        mark = member.data_dir / "member/crashed"
        assert mark.exists()

        member.restart()

        assert not member.count("self-repair: ") and not mark.exists()
        check_same_keys(cluster, 25)


def test_a_store_behind_a_link_stays_on_its_volume(tmp_path):
    with start_cluster(tmp_path) as cluster:
        member = cluster.members[0]
        put_keys(cluster, member, "key")
        volume = link_store(member)

        for damage in (truncate_store, break_store):
            damage(member)
            start_until(member, "the peers confirm the new store")

            check_same_keys(cluster, 25)
            assert store_of(member).samefile(volume / "db")
            assert sorted(path.name for path in volume.iterdir()) == ["db", "db-lock"]
        assert member.count(INSTALLED) == 2  # a donor with a witness comes before a rebuild
        assert not member.count("replace this member")


def test_two_members_recover_from_a_lagging_donor_without_a_leader(tmp_path):
    with start_cluster(tmp_path) as cluster, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        first, second, donor = cluster.members
        put_keys(cluster, donor, "old")
        donor.stop()
        put_keys(cluster, first, "new")
        break_store(first)
        break_store(second)
        store_of(second).unlink()
        before = read_files(first), read_files(second)
        name = uuid.uuid4().hex
        systemd.bind(f"\0{name}")
        systemd.settimeout(PATIENCE_SECONDS)

        cluster.environment = {"NOTIFY_SOCKET": f"@{name}"}
        start_until(first, WAITING)
        cluster.environment = None
        start_until(second, WAITING)
        assert systemd.recv(100).startswith(b"EXTEND_TIMEOUT_USEC=")
        systemd.close()
        assert post(first.peer_url, "/raft/repair", {"x-etcdkit-repair-nonce": "0" * 32}) == 503
        assert first.count(RESCUE) and (read_files(first), read_files(second)) == before
        donor.start()

        cluster.wait_until_healthy()
        check_same_keys(cluster, 50)

        # The two copies neither confirm each other nor donate, until an operator accepts one.
        wait_until(lambda: first.count(UNCONFIRMED) and second.count(UNCONFIRMED))
        break_store(donor)
        start_until(donor, "its store is an unconfirmed copy")
        assert old_store_of(first).exists() and first.count(f"`touch {first.data_dir}/member/accept-store`")
        accept_store(first)
        wait_until(lambda: second.count(CONFIRMED) and donor.count(CONFIRMED))
        assert not any(old_store_of(member).exists() for member in cluster.members)
        check_same_keys(cluster, 50)


def test_a_diverged_peer_does_not_confirm_its_own_copy(tmp_path):
    with start_cluster(tmp_path) as cluster:
        member, diverged, right = cluster.members
        put_keys(cluster, diverged, "key")
        check_same_keys(cluster, 25)
        diverge(diverged)
        diverged.start()
        right.stop()
        break_store(member)
        start_until(member, UNCONFIRMED)

        right.start()
        assert member.running.process.wait(PATIENCE_SECONDS) == 1 and member.count("differs from that of a peer")
        member.stop()
        store_of(member).touch()  # as a copy of the directory does
        before = read_files(member)
        start_until(member, "its data differs from that of other members")
        assert read_files(member) == before

        diverged.stop()
        member.wait_until_healthy()
        assert read_keys(cluster, member)[b"key/0"][0] == b"value of key/0"
        assert old_store_of(member).stat().st_size == 10_000


def test_a_rebuild_comes_before_an_unconfirmed_donor(tmp_path):
    with start_cluster(tmp_path) as cluster:
        member, diverged, right = cluster.members
        put_keys(cluster, diverged, "key")
        check_same_keys(cluster, 25)
        diverge(diverged)
        diverged.start()
        right.stop()
        truncate_store(member)

        start_until(member, UNCONFIRMED)
        assert read_keys(cluster, member)[b"key/0"][0] == b"value of key/0"
        assert member.count(REBUILT) == read_metric(member, "etcdkit_self_repair_unconfirmed") == 1

        right.start()
        wait_until(lambda: member.count(CONFIRMED))
        assert read_metric(member, "etcdkit_self_repair_unconfirmed") == 0


def test_a_leader_does_not_confirm_its_own_snapshot(tmp_path):
    with start_cluster(tmp_path) as cluster:
        member, leader, other = cluster.members
        put_keys(cluster, member, "key")
        truncate_store(member)
        put_keys(cluster, leader, "later")
        other.stop()
        leader.restart(wait=False)  # its log in memory then begins at its snapshot

        start_until(member, UNCONFIRMED)
        assert member.count(REBUILT) and member.count("received and saved")

        member.stop()
        member.flags = [GATE_OFF]
        member.start()
        assert json.loads(read_page(f"{member.peer_url}/self-repair", timeout=PATIENCE_SECONDS)[1])[
            "is_unconfirmed_copy"
        ]
        other.start()
        member.restart(flags=FLAGS)
        wait_until(lambda: member.count(CONFIRMED))


def test_a_learner_a_stranger_and_a_removed_member(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        [donor] = cluster.members
        learner = cluster.add_member(learner=True, binary=donor.binary, flags=FLAGS)
        wait_until(lambda: learner.count("ready to serve"))
        put_keys(cluster, donor, "key")
        wait_until(lambda: list(learner.data_dir.glob("member/snap/*.snap")))
        with cluster.client(donor) as client:
            listed = client.cluster.member_list()
        [learner_id] = [f"{member.ID:x}" for member in listed.members if member.isLearner]

        with socket.create_server(("127.0.0.1", 0)) as stranger:
            headers = {
                "X-Etcd-Cluster-Id": f"{listed.header.cluster_id:x}",
                "X-PeerURLs": f"http://127.0.0.1:{stranger.getsockname()[1]}",
                "x-etcdkit-repair-nonce": "0" * 32,
            }
            for claimed, status in ((learner_id, 409), ("abc", 409), ("", 400)):
                assert post(donor.peer_url, "/self-repair", {**headers, "X-Server-From": claimed}) == status
            stranger.setblocking(False)
            with pytest.raises(BlockingIOError):
                stranger.accept()
        assert not donor.count("sending a snapshot")

        break_store(learner)
        start_until(learner, "ready to serve")
        assert learner.count(INSTALLED) == 1
        assert read_keys(cluster, learner, serializable=True) == read_keys(cluster, donor)

        break_store(learner)
        cluster.ctl("member", "remove", learner_id, at=donor)
        assert "permanently removed" in run_to_exit(learner)[1]
        assert donor.count("sending a snapshot") == 1


@pytest.mark.parametrize("version", ["3.5.1", "3.6.18"])
def test_beside_an_upstream_leader(tmp_path, version):
    upstream = reference_binary("etcd") if version == "3.5.1" else go_etcd(version) / "etcd"
    own_flags = [[f"--behave-as={version[:3]}"]] * 2 + [[]]
    with start_cluster(tmp_path, others=[upstream], own_flags=own_flags, steady=True) as cluster:
        member, donor, leader = cluster.members
        cluster.ctl("move-leader", f"{cluster.member_ids()[leader.name]:x}")
        put_keys(cluster, member, "key")
        break_store(member)
        put_keys(cluster, leader, "later", 5)

        member.start()
        assert member.count(INSTALLED) == 1 and not member.count("too few members confirm")
        check_same_keys(cluster, 30)

        donor.restart(flags=[*donor.flags, GATE_OFF])
        break_store(member)
        check_refused(member, RESCUE)


def test_it_waits_for_room(tmp_path):
    with start_cluster(tmp_path, 2, small_disk=("m0", 200 * MIB)) as cluster:
        member = cluster.members[0]
        put_keys(cluster, member, "key")
        break_store(member)
        cluster.disk.leave_free(0)

        start_until(member, "no space left on device")
        assert store_of(member).stat().st_size == 10_000

        cluster.disk.leave_free(100 * MIB)
        member.wait_until_healthy()
        check_same_keys(cluster, 25)


def test_a_rebuild_does_not_begin_without_room(tmp_path):
    whole_log = ["--reclaim-space-at-percent=0"]
    with start_cluster(tmp_path, 1, flags=whole_log, small_disk=("m0", 200 * MIB)) as cluster:
        [member] = cluster.members
        with cluster.client() as client:
            for number in range(6):
                client.kv.put(b"large/%d" % number, b"x" * MIB)
        put_keys(cluster, member, "key", 3)
        member.stop()
        cluster.disk.leave_free(3 * MIB)

        # A false finding must not cost the intact store.
        RecordFile(member.data_dir / "member").update(corrupt_mtime_ns=store_of(member).stat().st_mtime_ns)
        member.start()
        assert member.count("the last run found corruption") and not member.count(REBUILT)

        member.stop()
        change_in_place(store_of(member), b"value of key/1", b"VALUE of key/1")
        code, log = run_to_exit(member)
        assert code == 1 and "bytes are needed" in log.splitlines()[-1] and "Traceback" not in log, log
        assert not old_store_of(member).exists() and cluster.disk.free_bytes > 2 * MIB

        cluster.disk.leave_free(20 * MIB)
        member.start()
        assert count_repairs(member) == 1
        check_same_keys(cluster, 9)


def test_a_single_member_rebuilds_its_store_three_times_a_day(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        for number, count in enumerate((1, 25, 25), 1):  # without a Raft snapshot, and with some
            put_keys(cluster, member, f"round{number}", count)
            keys = read_keys(cluster, member)
            truncate_store(member)
            member.start()
            assert read_keys(cluster, member) == keys
            assert member.count(REBUILT) == count_repairs(member) == number
        assert old_store_of(member).exists()  # no peer has confirmed the new one

        truncate_store(member)
        check_refused(member, "3 times in the last 24 hours")

        (member.data_dir / "member/allow-repairs").touch()
        start_until(member, UNCONFIRMED)
        assert count_repairs(member) == 4
        shutil.rmtree(old_store_of(member).parent)
        wait_until(lambda: member.count("accepted without a witness"))


def test_a_false_finding_keeps_no_member_down_and_an_alarm_bars_donors(tmp_path):
    with start_cluster(tmp_path, 2) as cluster:
        first, second = cluster.members
        put_keys(cluster, first, "key")
        for member in cluster.members:
            member.kill()
            forget_history(member)
            RecordFile(member.data_dir / "member").update(corrupt_mtime_ns=store_of(member).stat().st_mtime_ns)

        start_until(first, "is starting a new election")
        second.start()

        check_same_keys(cluster, 25)
        assert first.count("found no donor") and second.count("the last run found corruption")

        with cluster.client(first) as client:
            client.call(method.MAINTENANCE_ALARM, rpc_pb2.AlarmRequest(action="ACTIVATE", memberID=1, alarm="CORRUPT"))
        break_store(second)
        start_until(second, "the alarm CORRUPT is raised")


def test_what_is_not_repaired(tmp_path):
    with start_cluster(tmp_path, 1, flags=[f"--wal-dir={tmp_path}/wal"]) as cluster:
        [member] = cluster.members
        put_keys(cluster, member, "key")
        truncate_store(member)
        usual = member.flags
        for flag in (GATE_OFF, "--unsafe-no-fsync"):
            member.flags = [*usual, flag]
            check_refused(member, RESCUE)

        member.flags = usual
        store_of(member).unlink()
        store_of(member).symlink_to(tmp_path / "not-mounted/db")
        check_refused(member, "snap/db")


def test_a_restored_store_is_not_rebuilt_from_a_log_that_lacks_its_keys(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        put_keys(cluster, member, "key", 3)
        cluster.ctl("snapshot", "save", f"{tmp_path}/backup.db")
        member.stop()
        cluster.ctl(
            *("snapshot", "restore", f"{tmp_path}/backup.db", f"--data-dir={tmp_path}/restored", "--name=m0"),
            *(f"--initial-cluster={member.initial_cluster}", f"--initial-advertise-peer-urls={member.peer_url}"),
        )
        for part in ("snap", "wal"):
            shutil.rmtree(member.data_dir / "member" / part)
            (tmp_path / "restored/member" / part).rename(member.data_dir / "member" / part)
        member.start()
        put_keys(cluster, member, "later")
        truncate_store(member)
        store_of(member).with_name("db.imported").unlink(missing_ok=True)

        check_refused(member, RESCUE)


def test_a_corrupt_segment_is_set_aside_only_if_it_is_not_needed(tmp_path):
    with start_cluster(tmp_path, 1) as cluster:
        [member] = cluster.members
        with cluster.client() as client:
            for _ in range(50):  # they fill the WAL, and not the store
                client.kv.delete(b"x" * 1_400_000)
        put_keys(cluster, member, "key")
        member.stop()
        old, needed = sorted(member.data_dir.glob("member/wal/*.wal"))
        with old.open("r+b") as file:
            file.seek(MIB)
            file.write(b"y")

        change_in_place(needed, b"value of key/23", b"VALUE of key/23")
        check_refused(member, RESCUE)

        change_in_place(needed, b"VALUE of key/23", b"value of key/23")
        member.start()
        assert not old.exists() and count_repairs(member) == 1
        check_same_keys(cluster, 25)
