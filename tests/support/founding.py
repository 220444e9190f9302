"""Clusters whose members a test starts one by one."""

from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_new_cluster
from tests.support.harness_cluster import RunningCluster

EXISTING = "--initial-cluster-state=existing"


def plan(folder, *binaries):
    """Return a cluster with a member for each program. None of them runs."""
    cluster = RunningCluster(folder, token="etcd-cluster", tls=None, password="", environment=None)
    cluster.members = [cluster.new_member() for _ in binaries]
    for member, binary in zip(cluster.members, binaries, strict=True):
        member.binary, member.initial_cluster = binary, cluster.list_peers()
    return cluster


def has_log(member):
    return (member.data_dir / "member/wal").exists()


def read_cluster_id(cluster):
    """Return the ID, which all running members must have."""
    ids = set()
    for member in filter(lambda each: each.running, cluster.members):
        with cluster.client(member) as client:
            ids.add(client.kv.get(b"key").header.cluster_id)
    [cluster_id] = ids
    return cluster_id


def is_drawn(cluster_id, of_flags):
    return cluster_id == NewCluster(member_id=0, cluster_id=of_flags, members=()).draw_id(cluster_id) != of_flags


def id_of_flags(cluster):
    urls = {member.name: (member.peer_url,) for member in cluster.members}
    return plan_new_cluster(urls, cluster.members[0].name, cluster.token).cluster_id
