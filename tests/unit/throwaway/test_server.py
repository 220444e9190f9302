"""One member for tests."""

import ssl
import subprocess
import urllib.request

import pytest

from etcdkit import Client
from etcdkit.base.errors import EtcdError
from etcdkit.testing import EtcdServer
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.medium


def test_a_killed_server_comes_back_with_its_data(etcd_server: EtcdServer, etcd: Client) -> None:
    etcd.rpc.kv.put(b"a", b"1")
    etcd_server.kill()
    etcd_server.start()

    assert etcd.rpc.kv.get(b"a").kvs[0].value == b"1"


def test_a_paused_server_answers_later(etcd_server: EtcdServer, etcd: Client) -> None:
    etcd.rpc.kv.put(b"a", b"1")
    etcd_server.pause()
    with pytest.raises(EtcdError):
        etcd.rpc.kv.get(b"a", timeout=0.1)
    etcd_server.resume()

    assert etcd.rpc.kv.get(b"a").kvs[0].value == b"1"


@pytest.mark.slow
def test_tls_and_a_password_protect_a_server() -> None:
    with EtcdServer(tls=True, root_password="secret", flags=["--max-txn-ops=1"]) as server:
        with server.client() as client:
            client.rpc.kv.put(b"a")
            server.reset()
            assert client.rpc.kv.get(b"", prefix=True).count == 0
        with Client(server.endpoint, timeout=1) as stranger, pytest.raises(EtcdError):
            stranger.get("a")
        assert "--max-txn-ops=1" in server.member.log
        context = ssl.create_default_context(cafile=server.ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT  # as in Python's default context
        url = f"https://{server.member.endpoint}/version"
        with urllib.request.urlopen(url, context=context, timeout=PATIENCE_SECONDS) as response:
            assert b"etcdserver" in response.read()


def test_a_server_takes_little_space() -> None:
    with EtcdServer() as server:
        folder = server._folder
        assert folder is not None
        used = subprocess.run(["du", "-sk", folder.name], capture_output=True, text=True, check=True).stdout

    assert int(used.split()[0]) < 2_000
