"""Our member on the files of etcd 3.6 and 3.7: as 3.5 it refuses them without harm, until they are downgraded."""

import subprocess
import urllib.request

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.client import RpcClient
from etcdkit.pb.rpc_pb2 import DowngradeRequest
from tests.support.harness import read_page, start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=3)

KEYS = 20


def count_keys(member):
    with RpcClient([member.endpoint], command_timeout=PATIENCE_SECONDS) as client:
        return client.kv.get(b"k", range_end=b"l").count


def put_keys(member):
    with RpcClient([member.endpoint], command_timeout=PATIENCE_SECONDS) as client:
        for number in range(KEYS):
            client.kv.put(b"k%d" % number, b"v")


def read_files(folder):
    return {path: path.read_bytes()[:100_000] for path in folder.rglob("*") if path.is_file() and path.suffix != ".tmp"}


def downgrade(cluster, running, target):
    member = cluster.members[0]
    cluster.ctl_when_settled("downgrade", "enable", target, ctl=[str(go_etcd(running) / "etcdctl")])

    def is_ready():
        with urllib.request.urlopen(f"{member.client_url}/version", timeout=PATIENCE_SECONDS) as response:
            return f'"storage":"{target}.0"' in response.read().decode()

    wait_until(is_ready)


@pytest.mark.parametrize("version", ["3.6.18", "3.7.5"])
def test_a_refused_start_changes_nothing(tmp_path, version):
    with start_etcd_cluster(tmp_path, 1, binaries=[go_etcd(version) / "etcd"]) as cluster:
        member = cluster.members[0]
        put_keys(member)
        member.kill()
        before = read_files(member.data_dir)

        for flags in ([], ["--force-new-cluster"]):
            member.log_path.write_text("")
            member.restart(binary=ours_binary("etcd"), flags=["--behave-as=3.5", *flags], wait=False)
            assert member.running.process.wait(PATIENCE_SECONDS) == 1
            said = member.log_path.read_text()
            assert f"determined-cluster-version: {version[:3]}" in said and "is corrupt" not in said
            assert read_files(member.data_dir) == before


def test_a_directory_of_37_is_taken_over_after_two_downgrades(tmp_path):
    with start_etcd_cluster(tmp_path, 1, binaries=[go_etcd("3.7.5") / "etcd"]) as cluster:
        member = cluster.members[0]
        put_keys(member)
        downgrade(cluster, "3.7.5", "3.6")
        member.restart(binary=go_etcd("3.6.18") / "etcd", flags=["--downgrade-check-time=100ms"])
        # Upstream logs "the cluster has been downgraded" before it ends the job.
        wait_until(lambda: read_page(f"{member.peer_url}/downgrade/enabled", timeout=PATIENCE_SECONDS)[1] == b"false")
        downgrade(cluster, "3.6.18", "3.5")
        member.restart(binary=ours_binary("etcd"), flags=[])

        assert count_keys(member) == KEYS


def test_our_snapshot_does_not_keep_the_storage_version_of_a_restored_one(tmp_path):
    def run(*words):
        subprocess.run([str(word) for word in words], check=True, capture_output=True, timeout=PATIENCE_SECONDS)

    def save_and_restore(name, etcdutl):
        cluster.ctl("snapshot", "save", str(tmp_path / name))
        member.stop()
        member.data_dir.rename(tmp_path / f"{name}.etcd")
        urls = [
            f"--initial-cluster={member.name}={member.peer_url}",
            f"--initial-advertise-peer-urls={member.peer_url}",
        ]
        run(
            etcdutl, "snapshot", "restore", tmp_path / name, "--data-dir", member.data_dir, "--name", member.name, *urls
        )

    with start_etcd_cluster(tmp_path, 1, binaries=[go_etcd("3.7.5") / "etcd"]) as cluster:
        member = cluster.members[0]
        put_keys(member)
        wait_until(lambda: "updated storage version" in member.log_path.read_text())
        save_and_restore("theirs", ours_binary("etcdutl"))
        member.restart(binary=ours_binary("etcd"), flags=["--behave-as=3.5"])
        save_and_restore("ours", go_etcd("3.6.18") / "etcdutl")
        member.restart(binary=go_etcd("3.6.18") / "etcd", flags=[])

        assert count_keys(member) == KEYS


@pytest.mark.parametrize("version", ["3.6.18", "3.7.5"])
def test_downgrades_are_answered_alike(tmp_path, version):
    """Up to the moment at which the cluster version falls, and after it."""
    lower = f"3.{int(version[2]) - 1}"

    def ask(server, action, target=""):
        with RpcClient([server.endpoint], command_timeout=PATIENCE_SECONDS) as client:
            try:
                return client.maintenance.downgrade(DowngradeRequest(action=action, version=target)).version
            except EtcdError as error:
                return error.code, error.text

    def answers(name, binary, flags):
        with start_etcd(tmp_path, name=name, binary=binary, flags=flags) as server:
            found = [ask(server, "CANCEL"), ask(server, "VALIDATE", "3.4"), ask(server, "VALIDATE", lower)]
            assert ask(server, "ENABLE", lower) in (version[:3], lower)
            wait_until(lambda: "is ready to downgrade" in (tmp_path / f"{name}.log").read_text(), "the fall")
            return [*found, ask(server, "ENABLE", lower), ask(server, "VALIDATE", f"3.{int(version[2]) - 2}")]

    theirs = answers("theirs", go_etcd(version) / "etcd", [])
    assert answers("ours", ours_binary("etcd"), [f"--behave-as={version[:3]}"]) == theirs
