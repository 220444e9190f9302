"""Lowers the version of a cluster."""

from etcdkit.pb import rpc_pb2 as pb
from tests.compat.secured import call


def lower(cluster, member, name):
    request = pb.DowngradeRequest(action=pb.DowngradeRequest.ENABLE, version=name)

    def is_enabled():
        with cluster.connect([member]) as client:
            return client.maintenance.status().downgradeInfo.enabled or call("Maintenance/Downgrade", request)(client)

    cluster.wait("the downgrade's start", is_enabled)
    cluster.wait_version(name)
