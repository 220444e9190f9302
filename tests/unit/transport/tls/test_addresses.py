"""Whether a peer's certificate may come from where its connection comes from.

127.0.0.1 is localhost on every machine.
"""

import asyncio
import socket

import pytest

from etcdkit.transport import reverse_names
from etcdkit.transport.srv import read_resolver
from etcdkit.transport.tls.addresses import check_address, check_in_dns
from etcdkit.transport.tls.errors import TlsRefused
from tests.support.name_server import NameServer
from tests.support.patience import PATIENCE_SECONDS


def certificate(*, dns: tuple[str, ...] = (), addresses: tuple[str, ...] = ()) -> dict[str, object]:
    return {"subjectAltName": (*(("DNS", name) for name in dns), *(("IP Address", each) for each in addresses))}


def test_nothing_said_is_nothing_to_check() -> None:
    assert check_address({}, "10.0.0.1") is None


def test_addresses_decide_without_dns() -> None:
    assert check_address(certificate(addresses=("10.0.0.1",), dns=("no.invalid",)), "10.0.0.1") is None
    assert check_address(certificate(addresses=("10.0.0.1",)), "::ffff:10.0.0.1") is None
    with pytest.raises(TlsRefused, match=r"x509: certificate is valid for 10\.0\.0\.1, not 10\.0\.0\.2"):
        check_address(certificate(addresses=("10.0.0.1",)), "10.0.0.2")


def test_names_are_looked_up_later() -> None:
    later = check_address(certificate(addresses=("10.0.0.1",), dns=("localhost",)), "127.0.0.1")

    assert later is not None
    later()


def test_a_name_that_leads_elsewhere_is_refused() -> None:
    with pytest.raises(TlsRefused, match=r'"127\.0\.0\.1" does not match any of DNSNames \["no\.invalid"\] \(lookup'):
        check_in_dns(["no.invalid"], "127.0.0.1")


@pytest.mark.parametrize("source", ["hosts", "dns"])
def test_each_name_of_the_address_counts(monkeypatch, tmp_path, source):
    async def run():
        records = {"9.0.0.127.in-addr.arpa PTR": ["a.clients.test.", "a.peers.test."]} if source == "dns" else {}
        server, _ = await asyncio.get_running_loop().create_datagram_endpoint(
            lambda: NameServer(records), local_addr=("127.0.0.1", 0)
        )
        resolver = read_resolver(tmp_path / "absent")
        resolver.port, resolver.lifetime = server.get_extra_info("sockname")[1], PATIENCE_SECONDS
        resolver.nameservers = ["127.0.0.1"]
        monkeypatch.setattr(reverse_names, "read_resolver", lambda _: resolver)

        await asyncio.to_thread(check_in_dns, ["*.peers.test"], "127.0.0.9")
        for name, address in [("*.other.test", "127.0.0.9"), ("*.peers.test", "127.0.0.8")]:
            with pytest.raises(TlsRefused, match="does not match any of DNSNames"):
                await asyncio.to_thread(check_in_dns, [name], address)
        server.close()

    if source == "hosts":
        (tmp_path / "hosts").write_text("127.0.0.9 a.clients.test\n\nodd\n127.0.0.9\ta.peers.test # a.other.test\r\n")
    monkeypatch.setattr(reverse_names, "HOSTS", tmp_path / "hosts")
    monkeypatch.setattr(socket, "gethostbyaddr", lambda address: ("a.clients.test", [], [address]))
    asyncio.run(run())
