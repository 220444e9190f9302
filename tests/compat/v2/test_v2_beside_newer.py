"""Our member beside etcd 3.6 and 3.7, which stop at a v2 request in the log."""

import pytest

from etcdkit.client.rpc.client import RpcClient
from tests.support.compat.mixed import move_leader, wait_agreed
from tests.support.compat.v2_http import ask_once
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)

THROUGH_THE_LOG = [
    ("PUT", "/v2/keys/a?value=1", None),
    ("POST", "/v2/keys/a?value=1&ttl=1", None),
    ("DELETE", "/v2/keys/a", None),
    ("GET", "/v2/keys/?quorum=true", None),
    ("PUT", "/v2/auth/users/root", '{"user":"root","password":"p"}'),
    ("PUT", "/v2/auth/enable", None),
    ("DELETE", "/v2/auth/roles/r", None),
]


@pytest.mark.parametrize("version", ["3.6.18", "3.7.5"])
def test_v2_requests_are_refused_and_the_others_live(tmp_path, version):
    newer = go_etcd(version) / "etcd"
    with start_etcd_cluster(tmp_path, 3, binaries=[ours_binary("etcd"), newer, newer]) as cluster:
        ours, *others = cluster.members
        move_leader(cluster, ours)
        ours.restart()  # it must learn the versions again before its first request

        for request in THROUGH_THE_LOG:
            status, body = ask_once(ours, *request)
            assert status == 500 and f"which runs etcd {version}" in body, request
        assert ask_once(ours, "GET", "/v2/keys/")[0] == 200

        with RpcClient([ours.endpoint], command_timeout=PATIENCE_SECONDS) as client:
            client.kv.put(b"k", b"v")
        view = wait_agreed(cluster.members)
        assert (ours.client_url,) in [member[3] for member in view.members]
        assert all(member.running.process.poll() is None for member in others)
