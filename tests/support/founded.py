"""A data directory for a test that needs a running member whose peers never start. An empty member would wait."""

from etcdkit.embed.settings.initial_cluster import parse_initial_cluster
from etcdkit.server.bootstrap.recover import Identity, recover
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start


def write_founding_log(data_dir, name, initial_cluster):
    members = parse_initial_cluster(initial_cluster)
    identity = Identity(
        name=name,
        initial_advertise_peer_urls=members[name],
        initial_cluster_token="etcd-cluster",
        initial_cluster=members,
    )
    recover(plan_start(DataDir(data_dir)), identity).wal.close()
