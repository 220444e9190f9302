"""An etcd that somebody else has started."""

import pytest

from etcdkit import Client
from etcdkit.testing import EtcdServer
from etcdkit.testing.running import NotEmpty, RunningEtcd

pytestmark = pytest.mark.medium


def test_it_must_be_empty_because_tests_delete_everything(etcd_server: EtcdServer, etcd: Client) -> None:
    with RunningEtcd([etcd_server.endpoint]) as running:
        assert running.endpoint == etcd_server.endpoint
        with running.client() as client:
            client.rpc.kv.put(b"a")
    assert etcd.rpc.kv.get(b"", prefix=True).count == 0

    etcd.rpc.kv.put(b"somebody's")
    with pytest.raises(NotEmpty, match="has 1 keys"), RunningEtcd([etcd_server.endpoint]):
        pass
    assert etcd.rpc.kv.get(b"", prefix=True).count == 1


def test_with_a_namespace_only_its_keys_are_deleted(etcd_server: EtcdServer, etcd: Client) -> None:
    etcd.put("gw1/a", "another worker's")
    lease = etcd.rpc.lease.grant(600).ID
    with RunningEtcd([etcd_server.endpoint], namespace="gw0/") as running:
        with running.client() as client:
            assert client.get("gw1/a") is None
            client.put("a", "1")
        assert etcd.rpc.kv.get(b"gw0/a").count == 1
        running.reset()
        assert etcd.rpc.kv.get(b"gw0/a").count == 0
    assert etcd.rpc.kv.get(b"gw1/a").count == 1
    assert lease in [each.ID for each in etcd.rpc.lease.leases().leases]

    with pytest.raises(NotEmpty, match="has 1 keys below gw1/"), RunningEtcd([etcd_server.endpoint], namespace="gw1/"):
        pass
