"""A member with a password for the tests of endings. Other modules define a `server` of their own."""

import pytest

from etcdkit import Client
from etcdkit.testing import EtcdServer
from tests.e2e.client.endings import TTL, connect
from tests.support.patience import PATIENCE_SECONDS


@pytest.fixture(scope="module")
def server():
    with EtcdServer(flags=["--bcrypt-cost=4"]) as server:
        with server.client(timeout=PATIENCE_SECONDS) as client:
            client.auth.add_user("root", "secret")
            client.auth.grant_role("root", "root")
            client.auth.enable()
        yield server


@pytest.fixture(scope="module")
def judge(server):
    """Holds the lock "busy", and leads its election."""
    with connect(Client, server) as client:
        lease = client.grant_lease(100 * TTL)
        client.put(f"busy/{lease:x}", "", lease=lease)
        yield client
