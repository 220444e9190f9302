"""The harness gives a cluster the conditions that its arguments name, and `wait_until` fails where it must."""

import socket
import subprocess
import sys

import pytest

from etcdkit.base.errors import EtcdError
from tests.support.harness import read_page
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.patient_client import patient_client
from tests.support.reference import reference_binary
from tests.support.small_disk import MIB

pytestmark = pytest.mark.slow(order=5)


def test_tls_and_a_password_hold_for_ours_and_the_real_one_and_after_a_restart(tmp_path):
    with start_etcd_cluster(
        tmp_path, 2, binaries=[ours_binary("etcd"), reference_binary("etcd")], tls=True, password="secret"
    ) as cluster:
        # One endpoint at a time: 3.5.1 rejects the tokens of later versions, and so ours.
        timeouts = [f"--{kind}-timeout={PATIENCE_SECONDS}s" for kind in ("dial", "command")]
        for member in cluster.members:
            cluster.ctl("put", "k", "v", *timeouts, at=member)
        cluster.members[0].restart(flags=["--max-txn-ops=10"])

        for member in cluster.members:
            assert member.client_url.startswith("https://") and member.peer_url.startswith("https://")
            with cluster.client(member) as root:
                assert wait_until(lambda: root.kv.get(b"k"), ignoring=EtcdError).kvs[0].value == b"v"
            with patient_client([member.client_url], ssl_context=cluster.tls.context()) as stranger:
                with pytest.raises(EtcdError, match="user name is empty"):
                    stranger.kv.get(b"k", serializable=True)


def test_a_hung_member_takes_connections_answers_nothing_and_is_stopped(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], hung="m0") as cluster:
        running = cluster.members[0].running
        socket.create_connection(("127.0.0.1", running.port)).close()
        with pytest.raises(TimeoutError):
            read_page(f"{running.client_url}/version", timeout=0.3)

    assert running.process.poll() is not None and cluster.members[0].count("received signal")


def test_a_small_disk_has_the_data_and_ends_with_the_cluster(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")], small_disk=("m0", 100 * MIB)) as cluster:
        assert "db" in {path.name for path in cluster.disk.path.rglob("*")}
        assert cluster.disk.free_bytes < 100 * MIB - 64_000_000, "the log has reserved its space, as shipped"

    assert not cluster.disk.path.exists()


def test_a_member_that_ends_by_itself_is_noticed(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster:
        member = cluster.members[0]
        member.check_alive()
        member.running.process.kill()
        with pytest.raises(AssertionError, match="m0 ended with -9"):
            member.check_alive()


def test_a_wait_returns_the_result_and_passes_over_only_the_named_errors():
    results = iter([lambda: int("x"), lambda: 0, lambda: 7, lambda: 1 / 0])

    assert wait_until(lambda: next(results)(), ignoring=ValueError, pause_seconds=0) == 7
    with pytest.raises(ZeroDivisionError):
        wait_until(lambda: next(results)(), ignoring=ValueError)


def test_a_wait_ends_with_the_process_that_it_needs():
    with subprocess.Popen([sys.executable, "-c", "exit(3)"]) as process:
        with pytest.raises(AssertionError, match=r"ended with 3.*: a miracle"):
            wait_until(lambda: False, "a miracle", needs=process)
