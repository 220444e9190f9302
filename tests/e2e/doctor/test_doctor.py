"""`etcdctl doctor`: each finding on a real cluster that has the problem, and none on one that has not."""

import json
import os
import shlex
import subprocess
import sys
import time
import urllib.request
from dataclasses import replace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from etcdkit import admin
from etcdkit.admin.doctor.checks import CHECKS
from etcdkit.base.certificates.expiry import find_first_expiry
from etcdkit.base.certificates.x509 import read_der
from etcdkit.base.errors import NoSpace
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.testing import EtcdCluster, EtcdServer
from etcdkit.throwaway.ports import free_port
from etcdkit.throwaway.target import Target
from tests.e2e.diverged_store import replace_in_store
from tests.e2e.doctor.reports import PATIENT, SPEED, ctl_at, grpc_proxy, is_complete, mend, only, put_many, report
from tests.support.certificates import Authority
from tests.support.faults.slow_disk import slow_disk
from tests.support.harness import start_etcd
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=2)

# What holds for every cluster of a test, unless the test is about it.
USUAL = "--skip=authentication"


def script(folder, *, usual, m1):
    """Return a program that starts member m1 by another command than the others."""
    path = folder / "etcd"
    path.write_text(f'#!/bin/sh\ncase "$*" in *--name=m1*) exec {m1} "$@";; *) exec {usual} "$@";; esac\n')
    path.chmod(0o755)
    return str(path)


@pytest.mark.full(cases=["3.5.37", "3.6.18"])
def test_a_sound_cluster_has_no_finding_until_the_data_of_a_member_change(executable, tmp_path, monkeypatch):
    with (
        EtcdCluster(executable=executable, root_password="secret") as cluster,
        cluster.client(timeout=PATIENCE_SECONDS) as client,
    ):
        revision = client.put("key", "the-right-value")
        found = report(cluster, [], SPEED, until=is_complete)
        assert (found["voters"], found["may_fail"]) == (3, 1)
        assert client.put("other", "") == revision + 1  # it has written nothing

        ctl_at(cluster, "compaction", str(revision + 1))
        damaged = cluster.members[1]
        ctl_at(cluster, "defrag", "--cluster", "--command-timeout=200s")  # it commits the store
        damaged.kill()
        found = report(
            cluster,
            ["quorum", "members"],
            SPEED,
            "--command-timeout=2s",
            until=lambda found: found["working_voters"] == 2,
        )
        assert found["may_fail"] == 0
        assert found["members"]["text"].startswith(f"Member {damaged.name} does not answer at ")

        replace_in_store(damaged._data_directory, b"the-right-value", b"the-wrong-value")
        damaged.start()
        found = report(cluster, ["hashes"], SPEED, until=is_complete)
        monkeypatch.chdir(tmp_path)
        assert mend(cluster, found["hashes"]).endswith("\n~ key\n")
        assert "member remove" not in str(found), "two members that have lost their disks are a majority, too"

        done = subprocess.run(
            [ours_binary("etcdctl"), f"--endpoints={damaged.endpoint}", "--user=root:wrong", PATIENT, "doctor"],
            capture_output=True,
            text=True,
            check=False,
        )
        assert (done.returncode, done.stdout) == (2, "")
        assert "needs a user with the role root" in done.stderr


def test_leader_changes_lag_and_a_lost_quorum():
    quick = ("--dial-timeout=0.5s", "--command-timeout=1s")
    with EtcdCluster() as cluster:
        assert "Clients need neither" in report(cluster, ["authentication"], SPEED)["authentication"]["text"]
        listed = json.loads(ctl_at(cluster, "member", "list", "-w", "json").stdout)["members"]
        for member in listed * 3:
            ctl_at(cluster, "move-leader", f"{member['ID']:x}")
        report(cluster, ["leader-changes"], USUAL, "--skip=syncs")

        leader = cluster.leader()
        behind, second = (member for member in cluster.members if member is not leader)
        behind.cut()
        others = [member.endpoint for member in cluster.members if member is not behind]
        put_many(replace(cluster.target, endpoints=others), 1100)
        found = report(
            cluster,
            ["quorum", "members", "lag"],
            only("quorum", "members", "lag"),
            until=lambda found: len(found["findings"]) == 3,
        )
        assert found["members"]["text"] == f"Member {behind.name} has no leader, but the others have."
        assert found["lag"]["text"].startswith(f"Member {behind.name} is 1,")

        second.kill()
        # The text differs until the leader has stepped down, and if a member answers too late.
        text = "2 of 3 voters answer, but only 0 have a leader, and the cluster needs 2."
        found = report(cluster, ["quorum"], only("quorum"), *quick, until=lambda it: it["findings"][0]["text"] == text)
        assert (found["voters"], found["working_voters"]) == (3, 0)

        for member in cluster.members:
            member.kill()
        assert report(cluster, ["quorum"], *quick)["quorum"]["text"].startswith("No endpoint lists the members")


def test_history_that_grows_and_the_commands_for_a_full_store():
    checks = only("alarms", "quota", "space", "history")
    with (
        EtcdServer(flags=["--quota-backend-bytes=8000000", "--reclaim-space-at-percent=0"]) as server,
        server.client(timeout=PATIENCE_SECONDS) as client,
    ):
        report(server, [], checks, until=is_complete)
        put_many(server.target, 10_100)
        found = report(server, ["history"], checks)
        assert found["history"]["command"].startswith("etcd --auto-compaction-retention=")
        ctl_at(server, "compaction", PATIENT, "2")
        report(server, ["history"], only("history"))
        ctl_at(server, "compaction", PATIENT, "10000")
        report(server, [], only("history"))

        with pytest.raises(NoSpace):
            for _ in range(1000):
                client.put("large", b"x" * 100_000)
        found = report(server, ["alarms", "quota"], checks)
        assert found["alarms"]["severity"] == "critical"
        ctl_at(server, "compaction", "--physical", PATIENT, str(client.get("large").mod_revision))
        found = report(server, ["alarms", "quota", "space"], checks)
        mend(server, found["alarms"])
        report(server, [], checks)


def test_a_clock_that_is_ahead_and_a_slow_disk(tmp_path):
    ahead = "import time; real = time.time; time.time = lambda: real() + 600\n"
    ahead += "from etcdkit.cli.programs import etcd; etcd()"
    slow = " ".join(f"{name}={value}" for name, value in slow_disk(tmp_path, 250).items())
    program = script(tmp_path, usual=ours_binary("etcd"), m1=f"env {slow} {sys.executable} -c {shlex.quote(ahead)}")
    with EtcdCluster(2, executable=program) as cluster, cluster.client(timeout=PATIENCE_SECONDS) as client:
        for _ in range(20):
            client.put("key", "value")

        found = report(
            cluster,
            ["quorum", "clocks", "syncs"],
            only("quorum", "clocks", "syncs"),
            until=lambda found: found["working_voters"] == 2,
        )

    assert found["clocks"]["text"].startswith("The clock of m1 is at least 5")
    assert any("syncs of m1" in finding["text"] for finding in found["findings"])
    assert found["quorum"]["text"] == "No member may fail: 2 of 2 voters answer and have a leader."


def test_members_of_two_versions(tmp_path):
    program = script(tmp_path, usual=go_etcd("3.5.37") / "etcd", m1=go_etcd("3.6.18") / "etcd")
    with EtcdCluster(executable=program) as cluster:
        found = report(cluster, ["versions"], only("versions", "members"), until=is_complete)

    assert found["versions"]["text"] == "The members have different versions (m0: 3.5, m1: 3.6, m2: 3.5)."


def test_certificates_are_logged_exported_and_checked_as_they_are_replaced(tmp_path):
    authority = Authority(tmp_path, "ca", days=400)
    served = authority.issue("server", days=(-1, 20))
    own = authority.issue("client", days=(-1, 300))
    flags = [*served.flags(), f"--trusted-ca-file={authority.cert}", "--client-cert-auth"]
    port = free_port()
    url = f"https://127.0.0.1:{port}"
    flags += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
    target = Target([url], ca=str(authority.cert))
    mine = (f"--cert={own.cert}", f"--key={own.key}")
    with start_etcd(tmp_path, binary=ours_binary("etcd"), flags=flags, wait=False):
        # Before the member serves, only the certificate of its port is seen.
        once = {"until": lambda found: found["working_voters"] == 1 and is_complete(found)}
        found = report(target, ["certificates"], only("certificates"), *mine, **once)["certificates"]
        assert found["severity"] == "warning"
        assert found["text"].endswith(f": {served.cert} of default, {url} of default.")
        lines = [
            json.loads(line) for line in (tmp_path / "default.log").read_text().splitlines() if "not-after" in line
        ]
        assert {line["path"]: line["msg"] for line in lines} == {
            str(served.cert): "certificate expires soon",
            str(authority.cert): "certificate is valid",
        }

        authority.issue("renewed", days=(-1, 40)).move_to(served)
        report(target, [], "--skip=quorum", USUAL, SPEED, *mine, **once)

        bundle = tmp_path / "bundle.pem"
        bundle.write_bytes(authority.issue("unused", days=(-2, -1)).cert.read_bytes() + authority.cert.read_bytes())
        report(replace(target, ca=str(bundle)), [], only("certificates"), *mine, **once)

        authority.issue("expired", days=(-2, -1)).move_to(served)
        found = report(target, ["quorum", "certificates"], "--command-timeout=1s", *mine)["certificates"]
        assert (found["severity"], found["text"][:24]) == ("critical", "A certificate expired at")


@pytest.mark.parametrize("days", [-400, 1, 10_000])  # from 2050 on, a certificate has another form of date
def test_the_end_of_a_certificate_is_read_as_a_library_reads_it(tmp_path, days):
    pem = Authority(tmp_path, "ca").issue("server", days=(-500, days)).cert.read_bytes()
    later = Authority(tmp_path, "later", days=20_000).cert.read_bytes()
    certificate = x509.load_pem_x509_certificate(pem)

    assert find_first_expiry(later + pem) == certificate.not_valid_after_utc.timestamp()
    for note in (b"a", b"ab", b"abc"):  # Go skips a block with a header field
        noted = pem.replace(b"-----\n", b"-----\nComment: " + note + b"\n\n", 1)
        assert find_first_expiry(later + noted) == find_first_expiry(later)
    der = certificate.public_bytes(Encoding.DER)
    assert not any(read_der(der[:length]) for length in range(len(der)))


def test_the_alarm_corrupt_stays_until_the_operator_disarms_it():
    with EtcdServer() as server, server.target.rpc_client(command_timeout=PATIENCE_SECONDS) as client:
        report(server, [], only("alarms", "syncs", "leader-changes"), until=is_complete)  # too young for the last two
        its_id = client.maintenance.status().header.member_id
        alarm = rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, alarm=rpc.CORRUPT, memberID=its_id)
        client.call(method.MAINTENANCE_ALARM, alarm)

        found = report(server, ["alarms"], only("alarms"))["alarms"]
        assert (found["severity"], found["text"][:27]) == ("critical", "The alarm CORRUPT is raised")
        mend(server, found)
        assert client.maintenance.alarms().alarms, "pasted as it is, the command must not let wrong data be served"
        mend(server, {"command": found["command"].rpartition("then: ")[2]})
        report(server, [], only("alarms"), until=is_complete)


def test_a_proxy_is_not_taken_for_a_member(tmp_path):
    with EtcdCluster() as cluster:
        with grpc_proxy(cluster, tmp_path, f"--advertise-client-url=127.0.0.1:{free_port()}") as proxy:
            done = ctl_at(proxy, "doctor", PATIENT)
            assert (done.returncode, done.stdout) == (2, "")
            assert "is a gRPC proxy" in done.stderr
            both = Target([*proxy.endpoints, *cluster.endpoints])
            assert report(both, [], USUAL, SPEED, until=is_complete)["working_voters"] == 3
        # This one lists the real members, and gives each request to the next one.
        with grpc_proxy(cluster, tmp_path, "--advertise-client-url=") as proxy:
            done = ctl_at(proxy, "doctor", only("members", "hashes"), PATIENT, f"--dial-timeout={PATIENCE_SECONDS}s")
            assert done.returncode == 0, done.stdout


def test_a_load_balancer_in_front_of_hidden_members_is_no_lost_quorum(tmp_path):
    path, closed = tmp_path / "etcd", f"http://127.0.0.1:{free_port()}"
    path.write_text(f'#!/bin/sh\nexec {ours_binary("etcd")} "$@" --advertise-client-urls={closed}\n')
    path.chmod(0o755)
    checks = only("quorum", "commits", "members")
    with (
        EtcdCluster(executable=str(path)) as cluster,
        grpc_proxy(cluster, tmp_path, "--advertise-client-url=") as proxy,
    ):
        wait_until(lambda: "is a load balancer" in ctl_at(proxy, "doctor", checks, "--command-timeout=2s").stderr)
        both = Target([*cluster.endpoints, *proxy.endpoints])
        assert report(both, [], checks, until=is_complete)["working_voters"] == 3


def test_members_that_cannot_be_reached_from_here_are_no_lost_quorum(tmp_path):
    path, closed = tmp_path / "etcd", f"http://127.0.0.1:{free_port()}"
    path.write_text(f'#!/bin/sh\nexec {ours_binary("etcd")} "$@" --advertise-client-urls={closed}\n')
    path.chmod(0o755)
    with EtcdCluster(executable=str(path)) as cluster:
        first = Target(cluster.endpoints[:1])
        flags = (SPEED, "--dial-timeout=1s", "--command-timeout=2s")
        found = report(
            first,
            ["quorum", "members", "authentication", "not-checked"],
            *flags,
            until=lambda found: "has a quorum" in str(found),
        )
        assert found["quorum"]["text"] == "The cluster has a quorum, but only 1 of 3 voters answer and have a leader."
        assert found["quorum"]["severity"] == "warning"
        assert "systemctl" not in str(found)
        assert found["authentication"]["text"].endswith(f" at {cluster.endpoints[0]}.")


@pytest.mark.parametrize("executable", ["ours", "3.5.37"], indirect=True)
def test_a_learner_is_not_taken_for_a_dead_cluster(tmp_path, executable):
    port = free_port()
    with EtcdServer(executable=executable) as server:
        done = ctl_at(server, "member", "add", "new", "--learner", f"--peer-urls=http://127.0.0.1:{port}", PATIENT)
        members = done.stdout.split('ETCD_INITIAL_CLUSTER="')[1].split('"')[0]
        with start_etcd(
            tmp_path,
            binary=executable or ours_binary("etcd"),
            name="new",
            peer_port=port,
            initial_cluster=members,
            flags=["--initial-cluster-state=existing"],
            wait=False,
        ) as learner:
            report(server, [], only("members", "lag", "hashes"), until=is_complete)
            found = report(server, ["quorum", "learners"], only("quorum", "learners"))
            assert found["quorum"]["command"] == found["learners"]["command"]
            assert " member promote " in found["learners"]["command"]
            deadline = time.monotonic() + PATIENCE_SECONDS
            while (done := ctl_at(Target([learner.client_url]), "doctor", "--command-timeout=2s")).stdout:
                assert time.monotonic() < deadline, done.stdout
    assert (done.returncode, done.stdout) == (2, "")
    assert "is a learner" in done.stderr


def test_a_member_that_never_started_and_flags_that_are_wrong():
    with EtcdServer() as server:
        done = ctl_at(server, "member", "add", "never", "--learner", f"--peer-urls=http://127.0.0.1:{free_port()}")
        assert done.returncode == 0, done.stderr
        its_id = done.stdout.split()[1]
        found = report(server, ["members"], only("members"))
        assert ctl_at(server, "doctor", only("members"), "--command-timeout=200s").stdout.splitlines()[:3] == [
            "1 of 1 voters work; 0 more may fail.",
            f"warning (members): Member {its_id} was added, but has never started.",
            f"    etcdctl --endpoints={server.endpoint} member remove {its_id}  # unless you start it",
        ]
        mend(server, found["members"])
        report(server, [], only("members"))
        assert "there is no check 'nope'" in ctl_at(server, "doctor", "--skip=nope").stderr


@pytest.mark.full(cases=["3.5.37", "3.6.18"])
def test_history_that_a_retention_keeps_is_no_finding(executable, monkeypatch):
    monkeypatch.setattr("etcdkit.admin.doctor.checks.OLD_REVISIONS_MAX", 0)
    for retention, expected in (("0", ["history"]), ("1h", [])):
        flags = [f"--auto-compaction-retention={retention}"]
        flags += [] if executable else ["--reclaim-space-at-percent=0"]
        with (
            EtcdServer(executable=executable, flags=flags) as server,
            server.client(timeout=PATIENCE_SECONDS) as client,
        ):
            for _ in range(5):
                client.put("key", "value")
            found = admin.diagnose(client, skip=[name for name in CHECKS if name != "history"])
        assert [finding.check for finding in found.findings] == expected


@pytest.mark.parametrize("executable", ["ours", "3.5.37"], indirect=True)
def test_keys_at_the_peer_port(tmp_path, executable):
    authority = Authority(tmp_path, "ca")
    own = authority.issue("client")
    url = f"https://127.0.0.1:{free_port()}"
    flags = [*authority.issue("server").flags(), f"--trusted-ca-file={authority.cert}", "--client-cert-auth"]
    flags += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
    with start_etcd(tmp_path, binary=executable or ours_binary("etcd"), flags=flags, wait=False):
        mine = (f"--cert={own.cert}", f"--key={own.key}")
        expected = ["authentication"] if executable else []  # ours refuses clients there
        found = report(Target([url], ca=str(authority.cert)), expected, only("authentication"), *mine)
    if executable:
        assert found["authentication"]["text"].startswith("The peer port serves keys")


@pytest.mark.parametrize("executable", ["ours", "3.5.37"], indirect=True)
def test_v2_keys_beside_v3_authentication(executable):
    with EtcdServer(executable=executable, flags=["--enable-v2=true"], root_password="secret") as server:
        report(server, [], only("authentication"))
        request = urllib.request.Request(f"http://{server.endpoint}/v2/keys/a", b"value=1", method="PUT")
        urllib.request.urlopen(request, timeout=PATIENCE_SECONDS).close()
        found = report(server, ["authentication"], only("authentication"))
    assert found["authentication"]["text"].startswith("The v2 API serves keys")


def test_a_skipped_check_sends_nothing_and_advice_fits_the_variables_of_the_shell(tmp_path):
    flags = [f"--audit-log={tmp_path / 'audit'}", "--audit-log-reads"]
    with EtcdServer(flags=flags, root_password="secret") as server, server.client(timeout=PATIENCE_SECONDS) as client:
        client.put("begin", "")
        report(server, [], "--skip=hashes,authentication,quorum", SPEED)
        client.put("end", "")
        deadline = time.monotonic() + PATIENCE_SECONDS
        while '"end"' not in (lines := (tmp_path / "audit").read_text().partition('"begin"')[2]):
            assert time.monotonic() < deadline
            time.sleep(0.05)
        assert "Alarm" in lines and "HashKV" not in lines and "KV/Range" not in lines

        client.cluster.add([f"http://127.0.0.1:{free_port()}"], learner=True)
        shell = {"env": {"PATH": os.path.dirname(ours_binary("etcdctl")), **server.target.variables}, "shell": True}
        printed = subprocess.run(f"etcdctl doctor {PATIENT} {only('members')}", capture_output=True, text=True, **shell)
        command = printed.stdout.splitlines()[-1]
        assert server.endpoint in command and "secret" not in command
        subprocess.run(command, check=True, **shell)
        assert len(client.cluster.members()) == 1
