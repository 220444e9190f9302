"""A follower of ours forwards many keep-alives over TLS, to each kind of leader."""

import re

import grpc
import pytest

from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as pb
from tests.support.harness import read_page
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd, released_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=4)

LEADERS = {
    "ours": lambda: ours_binary("etcd"),
    "released": released_etcd,
    "3.5": lambda: go_etcd("3.5.37") / "etcd",
}
# 0: the lease does not exist.
TTLS = {1: 1000, 2: 0, 2**63 - 1: 2000, -5: 0}


@pytest.mark.parametrize("kind", LEADERS)
def test_each_keep_alive_reaches_the_leader_and_gets_its_own_answer(tmp_path, kind):
    binaries = [LEADERS[kind](), ours_binary("etcd")]
    with start_etcd_cluster(tmp_path, 2, binaries=binaries, tls=True, steady=True) as cluster:
        leader, follower = cluster.members
        if cluster.leader() is follower:
            with cluster.client(follower) as client:
                client.call(
                    method.MAINTENANCE_MOVE_LEADER, pb.MoveLeaderRequest(targetID=cluster.member_ids()[leader.name])
                )
        with cluster.client(leader) as client:
            for lease_id, ttl in TTLS.items():
                if ttl:
                    client.call(method.LEASE_GRANT, pb.LeaseGrantRequest(ID=lease_id, TTL=ttl))

        credentials = grpc.ssl_channel_credentials(cluster.tls.authority.cert.read_bytes())
        with grpc.secure_channel(follower.endpoint, credentials, [("grpc.enable_http_proxy", 0)]) as channel:
            requests = (pb.LeaseKeepAliveRequest(ID=each).SerializeToString() for each in list(TTLS) * 100)
            responses = channel.stream_stream("/etcdserverpb.Lease/LeaseKeepAlive")(requests, PATIENCE_SECONDS)
            answers = [(each.ID, each.TTL) for each in map(pb.LeaseKeepAliveResponse.FromString, responses)]

        assert answers == list(TTLS.items()) * 100
        _, metrics = read_page(leader.client_url + "/metrics", timeout=PATIENCE_SECONDS)
        assert re.search(rb"\netcd_debugging_lease_renewed_total 200\b", metrics)
