"""`etcdctl doctor`: each finding on a real cluster that has the problem, and none on one that has not."""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from etcdkit.base.certificate_expiry import find_expiry, find_first_expiry
from etcdkit.base.errors import NoSpace
from etcdkit.cli.etcdctl.doctor.checks import CHECKS
from etcdkit.testing import EtcdCluster, EtcdServer
from etcdkit.testing.ports import free_port
from etcdkit.testing.target import Target
from tests.certificates import Authority
from tests.clients.machine import go_etcd
from tests.e2e.slow_disk import slow_disk
from tests.ours import ours_binary
from tests.patience import PATIENCE_SECONDS
from tests.reference import start_reference_etcd

# What holds for every cluster of a test, unless the test is about it.
USUAL = "--skip=authentication"


def ctl(served, *arguments):
    target = served if isinstance(served, Target) else served.target
    flags = [f"--endpoints={','.join(target.endpoints)}"]
    flags += [f"--user={target.user}:{target.password}"] if target.user else []
    flags += [f"--cacert={target.ca}"] if target.ca else []
    return subprocess.run([ours_binary("etcdctl"), *flags, *arguments], capture_output=True, text=True, check=False)


def report(served, checks, *flags, until=lambda found: True):
    """Wait until exactly these checks have findings; return the report, with its findings by check."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        done = ctl(served, "doctor", "-w", "json", *flags)
        assert done.stdout, done.stderr
        found = json.loads(done.stdout)
        if {finding["check"] for finding in found["findings"]} == set(checks) and until(found):
            severities = {finding["severity"] for finding in found["findings"]}
            assert done.returncode == (2 if "critical" in severities else 1 if severities else 0)
            return found | {finding["check"]: finding for finding in found["findings"]}
        assert time.monotonic() < deadline, found
        time.sleep(0.2)


def only(*checks):
    return "--skip=" + ",".join(name for name in CHECKS if name not in checks)


def mend(served, finding):
    """Run the command of a finding as an operator would."""
    program = f"{ours_binary('etcdctl')} --endpoints={served.target.endpoints[0]} "
    subprocess.run(finding["command"].replace("etcdctl ", program), shell=True, check=True)


def script(folder, *, usual, m1):
    """Return a program that starts member m1 by another command than the others."""
    path = folder / "etcd"
    path.write_text(f'#!/bin/sh\ncase "$*" in *--name=m1*) exec {m1} "$@";; *) exec {usual} "$@";; esac\n')
    path.chmod(0o755)
    return str(path)


def put_many(target, count):
    def put(times):
        with target.rpc_client(command_timeout=PATIENCE_SECONDS) as client:
            for _ in range(times):
                client.kv.put(b"counter", b"x")

    with ThreadPoolExecutor(10) as pool:
        list(pool.map(put, [count // 10] * 10))


@pytest.fixture(params=["ours", "3.5.36", "3.6.17", "3.7.4"])
def executable(request):
    return "" if request.param == "ours" else str(go_etcd(request.param) / "etcd")


def test_a_sound_cluster_has_no_finding_until_the_data_of_a_member_change(executable):
    with EtcdCluster(executable=executable, root_password="secret") as cluster, cluster.client() as client:
        revision = client.put("key", "the-right-value")
        found = report(cluster, [], until=lambda found: not found["not_checked"])
        assert (found["voters"], found["may_fail"]) == (3, 1)
        assert client.put("other", "") == revision + 1  # it has written nothing

        ctl(cluster, "compaction", str(revision + 1))
        damaged = cluster.members[1]
        ctl(cluster, "defrag", "--cluster", "--command-timeout=200s")  # it commits the store
        damaged.kill()
        found = report(
            cluster, ["quorum", "members"], "--command-timeout=2s", until=lambda found: found["working_voters"] == 2
        )
        assert found["may_fail"] == 0
        assert found["members"]["text"].startswith(f"Member {damaged.name} does not answer at ")

        for path in damaged._data_directory.glob("member/s*/**/*"):
            if path.is_file() and b"the-right-value" in (content := path.read_bytes()):
                path.write_bytes(content.replace(b"the-right-value", b"the-wrong-value"))
        damaged.start()
        found = report(cluster, ["hashes"])
        listed = json.loads(ctl(cluster, "member", "list", "-w", "json").stdout)["members"]
        its_id = next(member["ID"] for member in listed if member["name"] == damaged.name)
        assert found["hashes"]["command"].startswith(f"etcdctl member remove {its_id:x} ")

        done = subprocess.run(
            [ours_binary("etcdctl"), f"--endpoints={damaged.endpoint}", "--user=root:wrong", "doctor"],
            capture_output=True,
            text=True,
            check=False,
        )
        assert (done.returncode, done.stdout) == (2, "")
        assert "needs a user with the role root" in done.stderr


def test_leader_changes_lag_and_a_lost_quorum():
    quick = ("--dial-timeout=0.5s", "--command-timeout=1s")
    with EtcdCluster() as cluster:
        assert (
            "Clients need neither"
            in report(cluster, ["authentication"], "--skip=leader-changes")["authentication"]["text"]
        )
        listed = json.loads(ctl(cluster, "member", "list", "-w", "json").stdout)["members"]
        for member in listed * 3:
            ctl(cluster, "move-leader", f"{member['ID']:x}")
        report(cluster, ["leader-changes"], USUAL)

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
        found = report(
            cluster,
            ["quorum"],
            only("quorum"),
            *quick,
            until=lambda found: found["voters"] > 0 == found["working_voters"],
        )
        assert found["quorum"]["text"] == "Only 0 of 3 voters answer and have a leader, and the cluster needs 2."

        for member in cluster.members:
            member.kill()
        assert report(cluster, ["quorum"], *quick)["quorum"]["text"].startswith("No endpoint lists the members")


def test_the_commands_for_a_full_store_and_for_history_mend_them():
    checks = only("alarms", "quota", "space", "history")
    with EtcdServer(flags=["--quota-backend-bytes=8000000"]) as server, server.client() as client:
        report(server, [], checks)
        put_many(server.target, 10_100)
        found = report(server, ["history"], checks)
        mend(server, found["history"])
        report(server, [], only("history"))

        with pytest.raises(NoSpace):
            for _ in range(1000):
                client.put("large", b"x" * 100_000)
        found = report(server, ["alarms", "quota"], checks)
        assert found["alarms"]["severity"] == "critical"
        ctl(server, "compaction", "--physical", str(client.get("large").mod_revision))
        found = report(server, ["alarms", "quota", "space"], checks)
        mend(server, found["alarms"])
        report(server, [], checks)


def test_a_clock_that_is_ahead_and_a_slow_disk(tmp_path):
    ahead = "import time; real = time.time; time.time = lambda: real() + 600\n"
    ahead += "from etcdkit.cli.programs import etcd; etcd()"
    slow = " ".join(f"{name}={value}" for name, value in slow_disk(tmp_path, 250).items())
    program = script(tmp_path, usual=ours_binary("etcd"), m1=f"env {slow} {sys.executable} -c {shlex.quote(ahead)}")
    with EtcdCluster(2, executable=program) as cluster, cluster.client() as client:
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
    program = script(tmp_path, usual=go_etcd("3.5.36") / "etcd", m1=go_etcd("3.6.17") / "etcd")
    with EtcdCluster(executable=program) as cluster:
        found = report(cluster, ["versions"], only("versions", "members"))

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
    with start_reference_etcd(tmp_path, binary=ours_binary("etcd"), flags=flags, wait=False):
        found = report(target, ["certificates"], "--skip=quorum", *mine)["certificates"]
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
        assert report(target, [], "--skip=quorum", *mine)["voters"] == 1

        authority.issue("expired", days=(-2, -1)).move_to(served)
        found = report(target, ["quorum", "certificates"], "--command-timeout=1s", *mine)["certificates"]
        assert (found["severity"], found["text"][:24]) == ("critical", "A certificate expired at")


@pytest.mark.parametrize("days", [-400, 1, 10_000])  # from 2050 on, a certificate has another form of date
def test_the_end_of_a_certificate_is_read_as_a_library_reads_it(tmp_path, days):
    pem = Authority(tmp_path, "ca").issue("server", days=(-500, days)).cert.read_bytes()
    later = Authority(tmp_path, "later", days=20_000).cert.read_bytes()
    certificate = x509.load_pem_x509_certificate(pem)

    assert find_first_expiry(later + pem) == certificate.not_valid_after_utc.timestamp()
    der = certificate.public_bytes(Encoding.DER)
    assert {find_expiry(der[:length]) for length in range(len(der))} == {None, find_expiry(der)}


def test_a_member_that_never_started_and_flags_that_are_wrong():
    with EtcdServer() as server:
        done = ctl(server, "member", "add", "never", "--learner", f"--peer-urls=http://127.0.0.1:{free_port()}")
        assert done.returncode == 0, done.stderr
        its_id = done.stdout.split()[1]
        found = report(server, ["members"], only("members"))
        assert ctl(server, "doctor", only("members"), "--command-timeout=200s").stdout.splitlines()[:3] == [
            "1 of 1 voters work; 0 more may fail.",
            f"warning (members): Member {its_id} was added, but has never started.",
            f"    etcdctl member remove {its_id}  # unless you start it",
        ]
        mend(server, found["members"])
        report(server, [], only("members"))
        assert "there is no check 'nope'" in ctl(server, "doctor", "--skip=nope").stderr
