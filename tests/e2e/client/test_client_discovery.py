"""`Client(discovery_srv=...)`, with a name server and a member of the test's own."""

import asyncio
import socket
import ssl
import sys
import threading

import dns.asyncresolver
import pytest

from etcdkit import AsyncClient, Client, NotSent
from etcdkit.testing import EtcdServer
from etcdkit.transport import srv
from tests.support.name_server import NameServer
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)


@pytest.fixture
def resolver(monkeypatch):
    resolver = dns.asyncresolver.Resolver(configure=False)
    resolver.nameservers, resolver.domain = ["127.0.0.1"], dns.name.root
    monkeypatch.setattr(srv, "read_resolver", lambda path: resolver)
    return resolver


@pytest.fixture
def records(resolver):
    table = {"_etcd-client-app._tcp.x.test SRV": ["0 0 2 b.x.test.", "0 9 1 a.x.test."]}
    loop = asyncio.new_event_loop()
    serving = loop.create_datagram_endpoint(lambda: NameServer(table), local_addr=("127.0.0.1", 0))
    transport, _ = loop.run_until_complete(serving)
    resolver.port = transport.get_extra_info("sockname")[1]
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    yield table
    loop.call_soon_threadsafe(lambda: (transport.close(), loop.call_soon(loop.stop)))
    thread.join()
    loop.close()


def discover(*endpoints, half=Client, domain="x.test", **settings):
    return half(*endpoints, discovery_srv=domain, timeout=PATIENCE_SECONDS, **settings)


def test_endpoints_are_found_inside_and_outside_an_event_loop(records):
    async def in_loop():
        return discover(half=AsyncClient, discovery_srv_name="app")

    for client in (discover("unix:unused", discovery_srv_name="app"), asyncio.run(in_loop())):
        assert client.options.endpoints == ("http://a.x.test:1", "http://b.x.test:2")


def test_without_a_usable_record_only_given_endpoints_are_used(records, caplog):
    secure = {"discovery_srv_name": "app", "insecure_discovery": False}
    assert discover("unixs:given", **secure).options.endpoints == ("unixs:given",)
    assert 'ignoring discovered insecure endpoint "http://a.x.test:1"' in caplog.messages
    with pytest.raises(NotSent, match="no endpoint with TLS"):
        discover(**secure)
    with pytest.raises(NotSent, match="_etcd-client._tcp.x.test: no such host"):
        discover()


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("login", [{"user": "app", "password": "secret"}, {"user": "app:secret"}])
def test_a_client_with_tls_settings_ignores_plain_records(records, login):
    def schemes(**settings):
        return {url.partition(":")[0] for url in discover(discovery_srv_name="app", **settings).options.endpoints}

    tls = {"ssl_context": ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)}
    with pytest.raises(NotSent, match="password would be sent unencrypted"):
        schemes(**login, **tls)
    with pytest.raises(NotSent, match="insecure_discovery=True accepts the others"):
        schemes(**tls)
    records["_etcd-client-ssl-app._tcp.x.test SRV"] = ["0 0 3 c.x.test."]
    assert schemes(**login, **tls) == schemes(**tls, insecure_discovery=None) == {"https"}
    assert schemes(**login, **tls, insecure_discovery=True) == {"https"}
    assert schemes(**tls, insecure_discovery=True) == schemes(**login) == {"https", "http"}
    assert schemes(**tls) == {"https"}


def test_a_dot_as_target_means_no_service(records):
    records["_etcd-client._tcp.x.test SRV"] = ["0 0 1 ."]
    with pytest.raises(NotSent, match="the service is not available"):
        discover()
    records["_etcd-client-ssl._tcp.x.test SRV"] = ["0 0 1 .", "0 0 2 a.x.test."]
    assert discover().options.endpoints == ("https://a.x.test:2",)


def test_secure_discovery_needs_a_certificate_for_the_domain(records):
    """The member's certificate is valid for 127.0.0.1 and localhost."""

    def is_refused(client):
        with pytest.raises(NotSent) as raised:
            client.count(timeout=0.5)
        return "not valid for 'x.test'" in str(raised.value)

    with EtcdServer(tls=True) as server:
        for domain in ("x.test", "localhost"):
            records[f"_etcd-client-ssl._tcp.{domain} SRV"] = [f"0 0 {server.endpoint.rpartition(':')[2]} 127.0.0.1."]
        with discover(ca=server.target.ca) as client:
            client.put("a", "1")
        with discover(ca=server.target.ca, domain="localhost", insecure_discovery=False) as client:
            assert client.count() == 1
        with discover(ca=server.target.ca, insecure_discovery=False) as client:
            wait_until(lambda: is_refused(client), "a handshake has failed because of the name")


def test_a_silent_name_server_costs_only_the_timeout(resolver):
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        resolver.port = silent.getsockname()[1]
        with pytest.raises(NotSent, match="^lookup x.test: i/o timeout$"):
            Client(discovery_srv="x.test", timeout=0.1)


def test_a_missing_library_is_named(records, monkeypatch):
    monkeypatch.setitem(sys.modules, "dns.exception", None)
    with pytest.raises(ImportError, match="pip install dnspython"):
        discover()
