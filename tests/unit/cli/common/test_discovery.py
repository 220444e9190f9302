"""Endpoints from SRV records, with a name server of the test's own."""

import pytest

from etcdkit.cli.common.discovery import find_endpoints
from etcdkit.transport.srv import LookupFailed, SrvTarget
from tests.unit.proxy.srv_records import Records

DNS = Records(
    {
        "_etcd-client._tcp.x.test": [SrvTarget("plain", 1)],
        "_etcd-client-ssl._tcp.x.test": [SrvTarget("one", 2), SrvTarget("::1", 3)],
        "_etcd-client-app._tcp.x.test": [SrvTarget("app", 4)],
    }
)


def test_endpoints_with_tls_come_first() -> None:
    assert find_endpoints("x.test", "", is_insecure=True, dns=DNS) == [
        "https://one:2",
        "https://[::1]:3",
        "http://plain:1",
    ]
    assert find_endpoints("x.test", "app", is_insecure=True, dns=DNS) == ["http://app:4"]


def test_endpoints_without_tls_may_be_ignored(capsys: pytest.CaptureFixture[str]) -> None:
    assert find_endpoints("x.test", "", is_insecure=False, dns=DNS) == ["https://one:2", "https://[::1]:3"]
    assert capsys.readouterr() == ("", 'ignoring discovered insecure endpoint "http://plain:1"\n')


def test_a_domain_without_records_is_an_error() -> None:
    with pytest.raises(LookupFailed, match="^dns lookup errors: lookup _etcd-client-ssl.* and lookup _etcd-client.*$"):
        find_endpoints("y.test", "", is_insecure=True, dns=DNS)
