"""nginx accepts connections for a member that hangs, so only a call without an answer shows the fault."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from etcdkit import Client
from etcdkit.client.rpc import rotation
from etcdkit.testing import EtcdCluster
from tests.support.hosts.load_balancers import running_balancer
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture
def client_beside_hung_member(tmp_path, monkeypatch):
    monkeypatch.setattr(rotation, "AVOID_SECONDS_FIRST", rotation.AVOID_SECONDS_MAX)  # for a slow machine
    with EtcdCluster() as cluster, running_balancer("nginx", cluster.target, tmp_path) as front:
        cluster.members[0].pause()
        with Client(cluster.endpoints[1:], timeout=PATIENCE_SECONDS) as direct:
            direct.count()  # waits for a leader
        with Client(front.endpoints, timeout=PATIENCE_SECONDS) as client:
            yield client
        cluster.members[0].resume()


def test_a_new_thread_avoids_the_member(client_beside_hung_member):
    client = client_beside_hung_member
    assert client.get("key") is None
    with ThreadPoolExecutor(1) as thread:
        revision = thread.submit(client.put, "key", "value").result()
    assert client.get("key").mod_revision == revision
