"""The link between a client and its server; what it does to bytes is in test_links.py."""

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.testing import EtcdServer, Link
from tests.support.patient_client import patient_client

pytestmark = pytest.mark.medium


def test_a_client_behind_a_cut_link_hears_nothing(etcd_server: EtcdServer) -> None:
    with Link(etcd_server.endpoint) as link, patient_client([link.endpoint]) as client:
        client.kv.put(b"a")
        link.cut()
        with pytest.raises(EtcdError, match="deadline exceeded"):
            client.kv.get(b"a", timeout=0.1)
        link.heal()
        assert client.kv.get(b"a").count == 1
