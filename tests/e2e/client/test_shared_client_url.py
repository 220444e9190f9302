"""Members that advertise one client URL, as behind a Kubernetes Service. The first member's port plays the service."""

import json
import urllib.request
from pathlib import Path

import pytest

from etcdkit import Client
from tests.e2e.client.overview import verdict_of_etcdctl
from tests.support.etcdctl import PATIENT_COMMAND, ctl
from tests.support.harness import free_port
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

ROLLING = ("defrag", "--cluster", "--rolling")


def start(tmp_path, *, has_own_urls):
    ports = sorted((free_port(), free_port()) for _ in range(3))  # members sort their URLs: the shared one is first
    urls = [f"http://127.0.0.1:{client}" for client, _ in ports]
    advertised = [{urls[0], url} if has_own_urls else {urls[0]} for url in urls]
    flags = [[f"--advertise-client-urls={','.join(each)}"] for each in advertised]
    return start_etcd_cluster(tmp_path, 3, ports=ports, binaries=[ours_binary("etcd")] * 3, own_flags=flags)


def count_defragmentations(cluster):
    return [member.running.log_path.read_text().count('"defragmenting"') for member in cluster.members]


def overview_of(member):
    request = urllib.request.Request(f"{member.client_url}/dashboard/api/overview", b"{}", {"X-Etcd-Dashboard": "1"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE_SECONDS) as answer:
        return json.load(answer)


def test_members_are_found_at_their_own_urls(tmp_path):
    with start(tmp_path, has_own_urls=True) as cluster:
        first, _, last = cluster.members
        wait_until(lambda: all(member["numbers"] for member in overview_of(first)["members"]))
        assert ctl(first.endpoint, PATIENT_COMMAND, *ROLLING).returncode == 0
        assert count_defragmentations(cluster) == [1, 1, 1]
        tops = json.loads(ctl(first.endpoint, PATIENT_COMMAND, "top", "--cluster", "-w=json").stdout)
        assert sorted(top["endpoint"] for top in tops) == sorted(member.client_url for member in cluster.members)

        last.kill()

        degraded = "Degraded: m2 does not answer; tolerates 0 more failures"
        wait_until(lambda: overview_of(first)["verdict"]["text"] == degraded)
        assert overview_of(first)["members"][2]["numbers"] == {}
        wait_until(lambda: verdict_of_etcdctl(cluster.endpoints + "," + last.endpoint) == degraded)


def test_members_without_own_urls_are_found_only_among_the_endpoints(tmp_path):
    with start(tmp_path, has_own_urls=False) as cluster:
        shared, endpoints = cluster.members[0].endpoint, cluster.endpoints
        for words in (ROLLING, ("top", "--cluster")):
            done = ctl(shared, PATIENT_COMMAND, *words)
            assert done.returncode == 1 and done.stderr.count("answers there") == 2, done.stderr
            assert all(line.count("answers there") <= 1 for line in done.stderr.splitlines()), done.stderr
        done = ctl(shared, PATIENT_COMMAND, "endpoint", "health", "--cluster")
        assert done.returncode == 1 and done.stderr.count("answered in place of member") == 2, done.stderr
        wait_until(lambda: verdict_of_etcdctl(shared) == "Health unknown: other members answer in place of m1 and m2")

        wait_until(lambda: verdict_of_etcdctl(endpoints) == "Healthy: tolerates 1 failure")
        assert ctl(endpoints, PATIENT_COMMAND, *ROLLING).returncode == 0
        cluster.members[2].stop()
        assert ctl(endpoints, PATIENT_COMMAND, *ROLLING, "--command-timeout=2s").returncode == 1
        assert count_defragmentations(cluster) == [1, 1, 1]


def test_move_leader_finds_the_leader_among_the_endpoints(tmp_path: Path) -> None:
    with start(tmp_path, has_own_urls=False) as cluster, Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
        for member in cluster.members:
            member_id = client.maintenance.status(member.endpoint).member_id
            client.maintenance.move_leader(member_id)
            assert client.maintenance.status(member.endpoint).leader_id == member_id
