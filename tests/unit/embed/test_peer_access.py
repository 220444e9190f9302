"""Which peer ports serve the client API."""

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.peer_access import PeerAccess
from etcdkit.transport.tls import Credentials, TlsSettings
from tests.support.certificates import Authority

HTTP, HTTPS, LOCAL = "http://10.0.0.1:1", "https://10.0.0.1:1", "http://127.0.0.1:1"
CA, OTHER_CA = {"trusted_ca_file": "ca"}, {"trusted_ca_file": "other"}
CRL, NAMES = {**CA, "crl_file": "crl"}, {**CA, "allowed_cn": "name"}

# The client URLs and their settings; the peer URL and its settings.
SERVED = {
    "defaults": (["http://localhost:1"], {}, LOCAL, {}),
    "no client certificates": ([HTTPS], {}, HTTP, {}),
    "an open client port beside": ([HTTPS, HTTP], CA, HTTP, {}),
    "one CA": ([HTTPS], CA, HTTPS, CA),
    "one CRL": ([HTTPS], CRL, HTTPS, CRL),
    "a peer CA": ([HTTPS], CRL, HTTPS, OTHER_CA),
    "named members": ([HTTPS], CRL, HTTPS, NAMES),
    "local clients, and only members": ([LOCAL], {}, HTTPS, CA),
}
REFUSED = {
    "no peer TLS": ([HTTPS], CA, HTTP, {}),
    "unused peer TLS": ([HTTPS], CA, HTTP, NAMES),
    "no peer certificates": ([HTTPS], CA, HTTPS, {}),
    "the system's CAs": ([HTTPS], CA, HTTPS, {"client_cert_auth": True}),
    "more CAs": ([HTTPS], CA, HTTPS, {"trusted_ca_file": "both"}),
    "the parent CA": ([HTTPS], {"trusted_ca_file": "child"}, HTTPS, CA),
    "revoked clients": ([HTTPS], CRL, HTTPS, CA),
    "named clients": ([HTTPS], NAMES, HTTPS, CA),
    "an open client port on loopback": ([HTTPS, LOCAL], CA, HTTP, {}),
    "a unix socket": (["unix://socket:1"], {}, LOCAL, {}),
    "all addresses": ([HTTP], {}, "http://[::]:1", {}),
}


@pytest.mark.parametrize("name", [*SERVED, *REFUSED])
def test_the_peer_port_is_no_easier_way_in(tmp_path, monkeypatch, name):
    ca, other = Authority(tmp_path, "ca"), Authority(tmp_path, "other")
    files = {"ca": [ca], "other": [other], "both": [ca, other], "child": [Authority(tmp_path, "child", parent=ca)]}
    for file, authorities in files.items():
        (tmp_path / file).write_bytes(b"".join(each.cert.read_bytes() for each in authorities))
    monkeypatch.chdir(tmp_path)
    client_urls, clients, peer_url, peers = (SERVED | REFUSED)[name]

    access = PeerAccess(
        client_urls,
        clients=Credentials(TlsSettings(**clients), silent_logger()),
        peers=Credentials(TlsSettings(**peers), silent_logger()),
    )

    assert access.serves_clients(peer_url) == (name in SERVED)
