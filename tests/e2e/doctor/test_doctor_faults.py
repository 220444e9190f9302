"""`etcdctl doctor` from the other side: each fault of a cluster with TLS and authentication.

If a put fails at a member, or two members answer differently, the exit code is not 0. After the advised commands
no finding is left, and no key is lost.
"""

import json
import os
import re
import resource
import subprocess
import time
from dataclasses import replace

import pytest

from etcdkit import admin
from etcdkit.base.errors import EtcdError
from etcdkit.testing import EtcdCluster
from etcdkit.throwaway.member import describe
from tests.e2e.doctor.advice import wait_listed
from tests.e2e.doctor.reports import PATIENT, ctl_at, mend, only, report
from tests.support.faults.slow_disk import hanging_disk
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

# The certificates of a test expire soon, and a busy machine is slow.
USUAL = "--skip=certificates,syncs,leader-changes"
QUICK = ("--dial-timeout=1s", "--command-timeout=2s")
KEYS = {b"first": b"1", b"second": b"2"}


@pytest.fixture(scope="module")
def disks(tmp_path_factory):
    return tmp_path_factory.mktemp("disks")


@pytest.fixture(scope="module")
def cluster(disks):
    variables = " ".join(f"{name}={value}" for name, value in hanging_disk(disks).items())
    (disks / "etcd").write_text(f'#!/bin/sh\nexec env {variables} {ours_binary("etcd")} "$@"\n')
    (disks / "etcd").chmod(0o755)
    with EtcdCluster(executable=str(disks / "etcd"), tls=True, root_password="secret") as cluster:
        with cluster.target.rpc_client(command_timeout=PATIENCE_SECONDS) as client:
            for key, value in KEYS.items():
                client.kv.put(key, value)
        yield cluster


def at(cluster, member):
    return replace(cluster.target, endpoints=[member.endpoint])


def followers(cluster):
    leader = cluster.leader()
    return leader, [member for member in cluster.members if member is not leader]


def read_keys(target, seconds):
    with target.rpc_client(command_timeout=seconds) as client:
        return {key: pair.value for key in KEYS for pair in client.kv.get(key).kvs}


def is_harmed(cluster, member):
    try:
        with at(cluster, member).rpc_client(command_timeout=2) as client:
            client.kv.put(b"probe", b"")
        return read_keys(at(cluster, member), 2) != KEYS
    except EtcdError:
        return True


def examine(cluster, asked, harmed, *flags):
    """Return the findings, once a client of a member sees the fault."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not is_harmed(cluster, harmed):
        assert time.monotonic() < deadline
    done = ctl_at(at(cluster, asked), "doctor", "-w", "json", USUAL, *QUICK, *flags)
    assert done.returncode in (1, 2) and "secret" not in done.stdout, done.stdout
    findings = json.loads(done.stdout)["findings"]
    assert findings and not any(re.search("member remove|rm ", each["command"]) for each in findings), findings
    return findings


def follow_advice(cluster, findings):
    """Play systemd. What is advised for a disk or the network, the test does itself."""
    for each in findings:
        if each["command"].startswith("systemctl restart"):
            member = next(member for member in cluster.members if each["command"].endswith(f" {member.name}"))
            member.kill()
            member.launch()
        elif each["command"].startswith("systemctl start"):
            for member in cluster.members:
                member.launch()


def check_is_sound(cluster):
    report(cluster, [], USUAL)
    for member in cluster.members:
        assert read_keys(at(cluster, member), PATIENCE_SECONDS) == KEYS


def fill_disk(member):
    resource.prlimit(member.pid, resource.RLIMIT_FSIZE, (1, 1))


@pytest.mark.parametrize("fault", ["kill", "pause", "full disk"])
def test_a_member_that_is_down(cluster, fault):
    leader, (member, _) = followers(cluster)
    fill_disk(member) if fault == "full disk" else getattr(member, fault)()

    findings = examine(cluster, leader, member)

    assert any(each["check"] == "members" and member.name in each["text"] for each in findings), findings
    if fault == "kill":
        assert {each["check"] for each in examine(cluster, leader, member, only("hashes"))} == {"not-checked"}
        for command in ("endpoint status", "endpoint hashkv", "endpoint health", "top", "defrag"):
            done = ctl_at(at(cluster, leader), *command.split(), "--cluster", "--command-timeout=2s")
            assert done.returncode == 1 and leader.endpoint in done.stdout + done.stderr, done.stderr
            assert re.search(f"Failed .*{member.endpoint}|{member.endpoint} is unhealthy", done.stderr), done.stderr
    follow_advice(cluster, findings)
    check_is_sound(cluster)


def test_a_member_that_is_cut_off_takes_no_login_but_is_not_dead(cluster):
    leader, (member, _) = followers(cluster)
    member.cut()
    try:
        examine(cluster, leader, member)
        found = report(at(cluster, member), ["quorum"], USUAL, *QUICK, until=lambda found: "no leader" in str(found))
        assert found["quorum"]["severity"] == "critical" and "other members" in found["quorum"]["command"]
        assert ctl_at(at(cluster, member), "doctor", only("versions"), *QUICK).returncode == 2, "whatever is skipped"
    finally:
        member.heal()
    check_is_sound(cluster)


@pytest.mark.parametrize("count", [1, 2])
def test_disks_that_hang(cluster, disks, count):
    leader, others = followers(cluster)
    marks = [disks / f"hang-{member.pid}" for member in others[:count]]
    try:
        for mark in marks:
            mark.touch()
        findings = examine(cluster, leader, others[0])
    finally:
        for mark in marks:
            mark.unlink()

    assert findings[0]["severity"] == "critical" if count == 2 else others[0].name in str(findings), findings
    check_is_sound(cluster)


def test_a_member_that_was_restored_alone_counts_for_nothing(cluster, tmp_path, monkeypatch):
    """It has its old id and its old URLs, and the password is right: only the id of the cluster differs."""
    leader, (member, _) = followers(cluster)
    with at(cluster, leader).rpc_client(command_timeout=PATIENCE_SECONDS) as client:
        client.kv.put(b"second", b"old")
        assert ctl_at(at(cluster, leader), "snapshot", "save", str(tmp_path / "old.db")).returncode == 0
        client.kv.put(b"second", KEYS[b"second"])
    member.kill()
    member._data_directory.rename(tmp_path / "aside")
    alone = {"name": member.name, "initial_cluster": describe([member]), "initial_advertise_peer_urls": member.peer_url}
    admin.restore(tmp_path / "old.db", member._data_directory, admin.RestoreSettings(**alone))
    member.start()

    assert read_keys(at(cluster, member), PATIENCE_SECONDS)[b"second"] == b"old"
    found = report(at(cluster, leader), ["agreement", "quorum"], USUAL)
    assert found["agreement"]["severity"] == "critical" and found["working_voters"] == 2
    assert "different clusters" in ctl_at(cluster, "doctor", PATIENT).stderr
    monkeypatch.chdir(tmp_path)
    assert "~ second" in mend(cluster, found["agreement"])

    member.clear()
    os.rename(tmp_path / "aside", member._data_directory)
    member.launch()
    check_is_sound(cluster)


def test_a_member_whose_disk_was_wiped(cluster):
    """It must not start as a voter. The operator replaces it, and doctor sees that to its end."""
    leader, (member, other) = followers(cluster)
    member.clear()
    member.launch()

    assert any(member.name in each["text"] for each in examine(cluster, leader, member))

    member.kill()
    with at(cluster, leader).rpc_client(command_timeout=PATIENCE_SECONDS) as client:
        [old] = [each for each in client.cluster.member_list().members if each.name == member.name]
        client.cluster.member_remove(old.ID)
        added = client.cluster.member_add([member.peer_url], is_learner=True)
    wait_listed([other], added.member.ID)
    subprocess.run(["rm", "-rf", member._data_directory], check=True)
    member.launch(describe(cluster.members), state="existing")
    found = report(at(cluster, leader), ["learners"], only("learners"), *QUICK)
    report(at(cluster, leader), [], only("versions"))  # The learner serves no login, but takes a voter's token.
    assert member.endpoint in ctl_at(at(cluster, leader), "endpoint", "status", "--cluster", PATIENT).stdout
    deadline = time.monotonic() + PATIENCE_SECONDS
    while mend(cluster, found["learners"], check=False) is None:  # The leader wants it even closer than doctor.
        assert time.monotonic() < deadline
    check_is_sound(cluster)
