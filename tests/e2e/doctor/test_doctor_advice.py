"""The advice of `etcdctl doctor` that changes users, or the flags of members: the finding goes, and no key is lost.

Critical advice is followed in test_doctor_critical.py, that about faults in test_doctor_faults.py, and the other
`etcdctl` commands in test_doctor.py.
"""

import ssl
import urllib.request

import pytest

from etcdkit import Client
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.testing import EtcdCluster, EtcdServer
from etcdkit.throwaway.member import describe
from tests.e2e.diverged_store import replace_in_store
from tests.e2e.doctor.advice import add_flags, connect, examine, flags_in, paste, restart, restore_member
from tests.e2e.doctor.reports import PATIENT, ctl_at
from tests.support.certificates import Authority
from tests.support.faults.slow_disk import slow_disk
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=5)


def find(client, check, text=""):
    """Wait for a finding of that check, and return its command."""
    found = wait_until(lambda: [it for it in examine(client, check) if it.check == check and text in it.text], check)
    return found[0].command


def check_is_mended(client, check):
    wait_until(lambda: not examine(client, check), lambda: examine(client, check))
    assert client.get("key").value == b"value"


def test_the_disk_the_history_the_quota_and_the_users_of_one_member(tmp_path, monkeypatch):
    monkeypatch.setattr("etcdkit.admin.doctor.checks.OLD_REVISIONS_MAX", 2)
    slow = " ".join(f"{name}={value}" for name, value in slow_disk(tmp_path, 250).items())
    program = tmp_path / "etcd"
    program.write_text(f'#!/bin/sh\nexec env {slow} {ours_binary("etcd")} "$@"\n')
    program.chmod(0o755)
    flags = ["--quota-backend-bytes=8000000", "--reclaim-space-at-percent=0"]
    with EtcdServer(executable=str(program), flags=flags) as server, connect(server) as client:
        [member] = server.members
        client.put("key", "value")

        flags = flags_in(find(client, "syncs"), DIR=tmp_path / "wal")
        member.kill()
        (member._data_directory / "member/wal").rename(tmp_path / "wal")
        restart(member, flags, executable="")  # The usual program of tests does not wait for any disk.
        check_is_mended(client, "syncs")

        while client.maintenance.status().db_size < 6_600_000:
            client.put("large", b"x" * 50_000)
        restart(member, flags_in(find(client, "history")) + flags_in(find(client, "quota")))
        check_is_mended(client, "history")
        check_is_mended(client, "quota")

        command = find(client, "authentication")
        paste(command, typed="secret\nsecret\n")
        assert not ctl_at(server, "get", "key", PATIENT).returncode, "pasted as it is, it must lock no client out"
        paste(command.rpartition("then: ")[2])
        with connect(server, user="root", password="secret") as root:
            check_is_mended(root, "authentication")


def test_the_v2_api_and_the_peer_port(tmp_path):
    authority = Authority(tmp_path, "ca")
    own, peer = authority.issue("client"), authority.issue("peer")
    # Only upstream's peer port serves keys that its client port protects.
    server = EtcdServer(executable=str(reference_binary("etcd")), tls=True, flags=["--enable-v2=true"])
    mine = {"cert": str(own.cert), "key": str(own.key)}
    # Doctor's request without a certificate is repeated until its time is over.
    with server, connect(server, **mine) as client, connect(server, timeout=2, **mine) as hasty:
        [member] = server.members
        client.put("key", "value")
        request = urllib.request.Request(f"https://{member.endpoint}/v2/keys/a", b"value=1", method="PUT")
        context = ssl.create_default_context(cafile=server.target.ca)
        urllib.request.urlopen(request, timeout=PATIENCE_SECONDS, context=context).close()

        flags = flags_in(find(client, "authentication", "v2 API"), CA=authority.cert)
        member.kill()
        add_flags(member, flags)
        member.launch()  # `start` would wait for an answer without a certificate.

        command = find(hasty, "authentication", "peer port")
        url = f"https://{member.peer_address}"
        client.rpc.cluster.member_update(client.cluster.members()[0].id, [url])
        member.kill()
        add_flags(member, flags_in(command, CA=authority.cert, CERT=peer.cert, KEY=peer.key))
        add_flags(member, [f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}"])
        member.launch()
        wait_until(lambda: not examine(hasty, "authentication"), "no port serves keys")
        assert client.get("key").value == b"value"


def test_a_lost_majority_of_members_with_a_wal_dir(tmp_path):
    with EtcdCluster(2) as cluster:
        survivor, lost = cluster.members
        for member in cluster.members:
            member.clear()
            add_flags(member, [f"--wal-dir={tmp_path / member.name}"])
        cluster.start()
        with connect(cluster) as client:
            client.put("key", "value")
            with Client(survivor.endpoint, timeout=PATIENCE_SECONDS) as own:
                own.get("key")
        lost.clear()
        with Client(survivor.endpoint, timeout=2) as hasty:
            advice = find(hasty, "quorum", "Only 1 of 2 voters answer")
        survivor.kill()

        assert "move its data directory aside, and any --wal-dir (of a mount point, its files)" in advice
        wal = tmp_path / survivor.name
        copy, wal_copy = survivor._data_directory.rename(tmp_path / "copy"), wal.rename(tmp_path / "wal-copy")
        assert "as --from-wal-dir" in advice and "with its --wal-dir" in advice
        restore_member(advice, survivor, [survivor], f"--from-wal-dir={wal_copy} --wal-dir={wal}", COPY=copy)

        with Client(survivor.endpoint, timeout=PATIENCE_SECONDS) as alone:
            assert alone.get("key").value == b"value"


def test_a_lost_majority_then_too_few_members_then_their_versions_and_timing(tmp_path):
    with EtcdCluster() as cluster, connect(cluster) as client:
        client.put("key", "value")
        survivor = cluster.leader()
        lost = [member for member in cluster.members if member is not survivor]
        for member in lost:
            member.clear()

        with Client(survivor.endpoint, timeout=2) as hasty:
            advice = find(hasty, "quorum", "Only 1 of 3 voters answer")
        survivor.kill()
        copy = survivor._data_directory.rename(tmp_path / "copy")
        restore_member(advice, survivor, [survivor], COPY=copy)

        with Client(survivor.endpoint, timeout=PATIENCE_SECONDS) as alone:
            flags = flags_in(find(alone, "quorum", "1 of 1"), ALL_MEMBERS=describe(cluster.members))
            add_flags(lost[0], ["--behave-as=3.6"])
            for member in lost:
                add_flags(member, flags)
                member.launch()
            wait_until(lambda: sum(not it.is_learner for it in alone.cluster.members()) == 3, ignoring=EtcdError)
        check_is_mended(client, "quorum")

        restart(lost[0], flags_in(find(client, "versions"), VERSION="3.5"))
        check_is_mended(client, "versions")

        for member in client.cluster.members() * 3:
            ctl_at(cluster, "move-leader", f"{member.id:x}", PATIENT)
        flags = flags_in(find(client, "leader-changes"))
        for member in cluster.members:
            member.kill()
            add_flags(member, flags)
        cluster.start()
        check_is_mended(client, "leader-changes")


def test_a_member_with_another_user_at_the_same_auth_revision():
    with EtcdCluster(2) as cluster, connect(cluster) as client:
        client.rpc.call(method.USER_ADD, rpc.AuthUserAddRequest(name=b"the-right-user", password=b"secret"))
        damaged = cluster.members[1]
        wait_until(lambda: not examine(client, "hashes"), "both members have the user")
        client.maintenance.defragment(damaged.endpoint)  # It commits the store.
        damaged.kill()
        replace_in_store(damaged._data_directory, b"the-right-user", b"the-wrong-user")
        damaged.start()

        assert sorted(paste(find(client, "hashes", "different users")).split()) == ["the-right-user", "the-wrong-user"]
