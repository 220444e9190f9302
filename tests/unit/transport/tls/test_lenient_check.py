"""A release of pyOpenSSL that lacks a function costs only the clients that need that library."""

import sys

import pytest
import uvloop

from etcdkit.transport.tls import Credentials, lenient_check
from tests.support.certificate_table import IS_CA, KUBERNETES, NAME, Recipe, issue, prepare, trust
from tests.support.transport.secure import kept_log
from tests.unit.transport.tls.verdicts import settings_in, try_twice

# By when `lenient` first uses it.
REMOVED = {
    "import": "OpenSSL.crypto",
    "context": "OpenSSL.SSL.Context.use_privatekey_file",
    "handshake": "OpenSSL.SSL.Connection.set_accept_state",
    "verification": "OpenSSL.crypto.X509StoreContext",
    "first write": "OpenSSL.SSL.Connection.sendall",
}


@pytest.fixture(params=REMOVED)
def broken_library(request, monkeypatch):
    lenient_check.check_library.cache_clear()
    monkeypatch.delattr(REMOVED[request.param])
    if request.param == "import":
        monkeypatch.setitem(sys.modules, "OpenSSL.crypto", None)
        for name in ("etcdkit.transport.tls.lenient", "etcdkit.transport.tls.lenient_check"):
            monkeypatch.delitem(sys.modules, name)
            monkeypatch.delattr(name)


@pytest.mark.parametrize("cause", ["own certificate", "CAs of one name"])
def test_ordinary_clients_still_connect_and_strangers_do_not(broken_library, cause, tmp_path):
    prepare(tmp_path, Recipe(leaf=KUBERNETES))
    issue(tmp_path, "foreign", IS_CA, subject="foreign")
    issue(tmp_path, "stranger", NAME, subject="stranger", issuer="foreign")
    server = "node" if cause == "own certificate" else "plain"
    if cause == "CAs of one name":
        trust(tmp_path, "".join(issue(tmp_path, each, IS_CA, subject="twin") for each in "ab"))

    def connects(client):
        return uvloop.run(try_twice(tmp_path, "localhost", server=server, client=client))

    assert connects("plain") == [True, True]
    assert connects("stranger") == connects("node") == [False, False]


def test_the_port_says_so_once(broken_library, tmp_path):
    prepare(tmp_path, Recipe(leaf=KUBERNETES))
    with kept_log() as (log, messages):
        credentials = Credentials(settings_in(tmp_path, "node"), log)
        assert credentials.server_context() is credentials.server_context()

    assert messages == ["pyOpenSSL does not work; client certificates that only upstream accepts are refused"]
