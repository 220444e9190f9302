"""Members without data bootstrap a cluster only if no listed peer can have an earlier one."""

import json
import re
import shutil
import signal
import socket
import subprocess
import sys
from urllib.parse import urlsplit

import pytest

from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from tests.support.faults.repairs import check_same_keys, put_keys, read_keys, run_to_exit, start_cluster, start_until
from tests.support.founding import has_log, id_of_flags, is_drawn, plan, read_cluster_id
from tests.support.harness import clean_environment, free_port, read_page
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.hosts.discovery_host import MAKE_HOST, PREPARE
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import REPOSITORY, reference_binary

pytestmark = pytest.mark.slow(order=4)

OURS = ours_binary("etcd")
WAITS = "waits for its peers before it bootstraps"
# The host `b` gets its address only after `a` has begun to wait.
BY_DNS = """
serve_names() { sleep infinity | "$PYTHON" -m tests.support.name_server "$1" >names & names=$!; wait_for ready names; }
wait_for() { until grep -qs "$1" $2; do sleep 0.1; done; }
member() {
  "$ETCD" --name $1 --discovery-srv x.test --initial-advertise-peer-urls http://$1.x.test:2380 \\
    --listen-peer-urls http://$2:2380 --listen-client-urls http://$2:2379 --advertise-client-urls http://$2:2379 \\
    2>$1.log &
}
serve_names "$BEFORE"
member a 127.0.0.1
wait_for 'no answer from\\|ready to serve' a.log
[ ! -e a.etcd/member/wal ] || exit 1
kill $names; rm names
serve_names "$AFTER"
member b 127.0.0.2
wait_for 'ready to serve' a.log
"""


def test_two_emptied_members_wait_for_the_third_and_are_then_refused(tmp_path):
    with start_cluster(tmp_path) as cluster:
        *emptied, holder = cluster.members
        for member in emptied:
            put_keys(cluster, member, "key", 3)
        read_keys(cluster, holder)
        for member in reversed(cluster.members):
            member.stop()
        for member in emptied:
            shutil.rmtree(member.data_dir)
            member.log_path.unlink()
            member.start(wait=False)
        for member in emptied:  # each has the other's answer
            wait_until(lambda member=member: member.count("no answer from m2"), member.running.log_tail)

        holder.start(wait=False)

        for member in emptied:
            assert member.running.process.wait(PATIENCE_SECONDS) == 1
            assert member.count("has already been bootstrapped") and not has_log(member)
        holder.restart(flags=["--force-new-cluster"])
        assert len(read_keys(cluster, holder)) == 3


@pytest.mark.parametrize("last", [OURS, reference_binary("etcd")], ids=["ours", "upstream"])
def test_founders_start_once_the_last_one_answers(tmp_path, last):
    with plan(tmp_path, OURS, OURS, last) as cluster:
        first, second, third = cluster.members
        start_until(first, "no answer from m1")
        start_until(second, "no answer from m2")
        assert not has_log(first) and not has_log(second)

        third.start(wait=False)

        cluster.wait_until_healthy()
        put_keys(cluster, first, "key", 1)
        check_same_keys(cluster, 1)


def test_a_running_quorum_admits_a_late_founder_although_a_peer_is_silent(tmp_path):
    with plan(tmp_path, *[reference_binary("etcd")] * 3, OURS, OURS) as cluster:
        *upstream, late, _ = cluster.members
        for member in upstream:
            member.start(wait=False)
        put_keys(cluster, upstream[0], "key", 2)

        late.start(wait=False)

        assert len(read_keys(cluster, late)) == 2


def test_a_waiting_founder_is_alive_and_stops_on_a_signal(tmp_path):
    metrics = f"http://127.0.0.1:{free_port()}"
    with plan(tmp_path, OURS, OURS) as cluster:
        member = cluster.members[0]
        member.flags = [f"--listen-metrics-urls={metrics}"]
        start_until(member, WAITS)

        statuses = [read_page(metrics + path, timeout=PATIENCE_SECONDS)[0] for path in ("/livez", "/readyz")]
        member.running.process.terminate()

        assert statuses == [200, 503]
        assert member.running.process.wait(PATIENCE_SECONDS) == -signal.SIGTERM
        assert not has_log(member) and not member.count("Traceback")


def test_a_store_without_its_log_is_refused_at_once(tmp_path):
    with start_cluster(tmp_path, 2) as cluster:
        member, other = cluster.members
        put_keys(cluster, member, "key", 3)
        member.stop()
        other.kill()
        shutil.rmtree(member.data_dir / "member/wal")

        code, log = run_to_exit(member)

        assert code == 1 and "has no log" in log and WAITS not in log


def test_discovered_founders_wait_for_a_registered_member(tmp_path):
    (tmp_path / "service").mkdir()
    with start_cluster(tmp_path / "service", 1) as service, plan(tmp_path, OURS, OURS, OURS) as cluster:
        service.ctl("put", "/_etcd/registry/t/_config/size", "3")
        for member in cluster.members:
            member.initial_cluster = ""
            member.flags = ["--discovery-token=t", f"--discovery-endpoints={service.endpoints}"]
        *others, gone = cluster.members
        gone.start(wait=False)
        wait_until(lambda: gone.peer_url in service.ctl("get", "--prefix", "/_etcd/registry/t/members"))
        gone.kill()
        for member in others:
            member.start(wait=False)
        for member in others:
            wait_until(lambda member=member: member.count("no answer from m2"), member.running.log_tail)
        assert not any(map(has_log, others))

        gone.start(wait=False)

        cluster.wait_until_healthy()
        cluster.token = "t"
        assert is_drawn(read_cluster_id(cluster), id_of_flags(cluster))


@pytest.mark.needs("namespaces")
def test_a_founder_from_dns_waits_for_a_host_that_has_no_address(tmp_path):
    (tmp_path / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    before = {"_etcd-server._tcp.x.test SRV": ["0 0 2380 a.x.test.", "0 0 2380 b.x.test."], "a.x.test A": ["127.0.0.1"]}
    variables = {"BEFORE": json.dumps(before), "AFTER": json.dumps(before | {"b.x.test A": ["127.0.0.2"]})}
    variables |= {"ETCD": str(OURS), "PYTHON": sys.executable, "PYTHONPATH": str(REPOSITORY)}

    command = [*MAKE_HOST, f"{PREPARE} || exit\n{BY_DNS}"]
    done = subprocess.run(command, cwd=tmp_path, env=clean_environment(variables), timeout=PATIENCE_SECONDS)

    log = (tmp_path / "a.log").read_text()
    assert done.returncode == 0 and "no answer from 0 (http://b.x.test:2380" in log, log
    [cluster_id] = {int(found, 16) for found in re.findall(r'"cluster-id":"(\w+)"', log)}
    planned = plan_new_cluster({name: (f"http://{name}.x.test:2380",) for name in "ab"}, "a", "etcd-cluster")
    assert is_drawn(cluster_id, planned.cluster_id)


def test_the_initial_corruption_check_asks_its_peer_and_answers_others_meanwhile(tmp_path):
    """The cluster is too young for a Raft snapshot. Members that start together must not wait for each other."""
    with start_etcd_cluster(tmp_path, 2, binaries=[OURS] * 2) as cluster:
        member, other = cluster.members
        put_keys(cluster, member, "key", 1)
        member.stop()
        other.kill()
        with socket.create_server(("127.0.0.1", urlsplit(other.peer_url).port)) as port:
            port.settimeout(PATIENCE_SECONDS)
            member.restart(flags=["--feature-gates=InitialCorruptCheck=true", "--election-timeout=50000"], wait=False)
            with port.accept()[0] as connection:
                assert connection.recv(1000).startswith(b"GET /members/hashkv ")
                assert read_page(f"{member.peer_url}/members/hashkv", timeout=PATIENCE_SECONDS)[0] == 503

        wait_until(lambda: member.count("found no peer to compare with"), member.running.log_tail)
        assert not member.count("checking passed")
        member.kill()
