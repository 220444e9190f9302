"""A member without peers takes no Raft message, until it gets one."""

import shutil
from contextlib import closing
from http.client import HTTPConnection

import pytest

from etcdkit import Client
from etcdkit.pb import raft_internal_pb2, rpc_pb2
from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_PROP
from tests.support.harness import free_port, start_etcd
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until


def propose_put(peer_port, header, key):
    """Post a proposal from a member that does not exist."""
    request = raft_internal_pb2.InternalRaftRequest(put=rpc_pb2.PutRequest(key=key))
    request.header.ID = 1
    message = Message(type=MSG_PROP, to=header.member_id, from_=7, entries=[Entry(data=request.SerializeToString())])
    headers = {"X-Etcd-Cluster-ID": f"{header.cluster_id:x}", "X-Server-Version": "3.5.0"}
    with closing(HTTPConnection("127.0.0.1", peer_port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request("POST", "/raft", message.encode(), headers)
        assert connection.getresponse().status == 204


def test_only_a_member_with_peers_takes_a_proposal(tmp_path):
    port = free_port()
    with (
        start_etcd(tmp_path, binary=ours_binary("etcd"), peer_port=port) as member,
        Client(member.endpoint, timeout=PATIENCE_SECONDS) as client,
    ):
        header = client.rpc.kv.get(b"a").header
        propose_put(port, header, b"alone")

        client.rpc.cluster.member_add([f"http://127.0.0.1:{free_port()}"], is_learner=True)
        propose_put(port, header, b"with a peer")

        wait_until(lambda: client.get("with a peer") is not None)
        assert client.get("alone") is None


@pytest.mark.slow
def test_the_first_member_of_a_grown_cluster_stops_after_a_lost_disk(tmp_path):
    etcd = ours_binary("etcd")
    with start_etcd_cluster(tmp_path, 1, binaries=[etcd]) as cluster:
        [first], own_list = cluster.members, cluster.list_peers()
        cluster.ctl("put", "kept", "1")
        second = cluster.add_member(binary=etcd)
        cluster.add_member(binary=etcd)
        first.kill()
        shutil.rmtree(first.data_dir)
        cluster.ctl_when_settled("put", "later", "2")

        first.restart(flags=[f"--initial-cluster={own_list}", "--initial-cluster-state=new"], wait=False)

        assert first.running.process.wait(PATIENCE_SECONDS) == 1
        assert first.count("leads a cluster with the same ID")
        assert cluster.ctl("get", "kept", "--print-value-only", at=second).strip() == "1"
