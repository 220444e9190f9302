"""A member that waits for its peers says why, also outside its log."""

import json
import shutil
import socket
import uuid

import pytest

from tests.support.etcdctl import ctl
from tests.support.faults.repairs import start_cluster, start_until
from tests.support.founding import plan
from tests.support.harness import read_page
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

OURS = ours_binary("etcd")


def doctor(member):
    done = ctl(member.client_url, "doctor", program=[ours_binary("etcdctl")])
    return done.returncode, done.stdout


def read(member, path):
    status, body = read_page(member.client_url + path, timeout=PATIENCE_SECONDS)
    return status, body.decode()


def test_a_founder_names_the_silent_host_until_it_answers(tmp_path):
    name = uuid.uuid4().hex
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd, plan(tmp_path, OURS, OURS) as cluster:
        systemd.bind(f"\0{name}")
        systemd.settimeout(PATIENCE_SECONDS)
        first, second = cluster.members
        cluster.environment = {"NOTIFY_SOCKET": f"@{name}"}
        first.start(wait=False)
        cluster.environment = None

        status = systemd.recv(4096).decode()
        assert status.startswith("STATUS=this member has no data") and "no answer from m1" in status
        reason = status.removeprefix("STATUS=")
        assert reason in read(first, "/readyz")[1]
        assert json.loads(read(first, "/health")[1])["reason"] == f"RAFT NO LEADER: {reason}"
        paths = ("/livez", "/readyz", "/health", "/metrics", "/v2/keys/")
        assert [read(first, path)[0] for path in paths] == [200, 503, 503, 503, 503]
        code, report = doctor(first)
        assert code == 2 and reason in report and "quorum loss" not in report

        second.start(wait=False)

        assert list(iter(lambda: systemd.recv(4096), b"READY=1"))[-1] == b"STATUS="
        cluster.wait_until_healthy()
        assert read(first, "/readyz") == (200, "ok\n")


def test_doctor_shows_why_a_member_of_a_running_cluster_waits(tmp_path):
    with start_cluster(tmp_path) as cluster:
        *running, emptied = cluster.members
        emptied.kill()
        shutil.rmtree(emptied.data_dir)
        emptied.flags = ["--auto-join", "--initial-cluster-token=other"]
        start_until(emptied, "auto-join: waiting")
        read(emptied, "/readyz")

        report = doctor(running[0])[1]

        assert "Member m2 is starting: auto-join: waiting: " in report and "another --initial-cluster-token" in report
        assert "systemctl restart" not in report
