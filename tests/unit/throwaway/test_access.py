"""What tests do with any etcd: let leases expire, and delete everything."""

from types import SimpleNamespace

import pytest

from etcdkit import Client
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.testing import EtcdServer

pytestmark = pytest.mark.medium


def test_a_lease_expires_when_the_test_says_so(etcd_server: EtcdServer, etcd: Client) -> None:
    """The lease is a number, or an object of a client."""
    leases = [etcd.rpc.lease.grant(3600).ID for _ in range(2)]
    for lease in leases:
        etcd.rpc.kv.put(b"%d" % lease, lease=lease)

    etcd_server.expire(leases[0])
    etcd_server.expire(SimpleNamespace(id=leases[1]))

    assert etcd.rpc.kv.get(b"", prefix=True).count == 0
    assert [etcd.rpc.lease.time_to_live(lease).TTL for lease in leases] == [-1, -1]


def test_a_reset_leaves_nothing(etcd_server: EtcdServer, etcd: Client) -> None:
    pid = etcd_server.member.pid
    etcd.rpc.kv.put(b"a", lease=etcd.rpc.lease.grant(3600).ID)
    etcd.rpc.kv.put(b"b")
    etcd.call(method.USER_ADD, rpc.AuthUserAddRequest(name=b"anna", password=b"p"))
    etcd.call(method.ROLE_ADD, rpc.AuthRoleAddRequest(name=b"reader"))

    etcd_server.reset()

    assert etcd.rpc.kv.get(b"", prefix=True).count == 0
    assert not etcd.rpc.lease.leases().leases
    assert not etcd.call(method.USER_LIST, rpc.AuthUserListRequest()).users
    assert not etcd.call(method.ROLE_LIST, rpc.AuthRoleListRequest()).roles
    assert etcd_server.member.pid == pid, "it was not restarted"
