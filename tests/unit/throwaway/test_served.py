"""Starts, stops and fresh starts of an etcd that belongs to the tests."""

import socket
import sys
from collections.abc import Iterator
from http.client import HTTPConnection
from pathlib import Path

import pytest

from etcdkit import Client, EtcdError
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.testing import EtcdServer
from etcdkit.throwaway import member
from etcdkit.throwaway.access import enable_authentication
from etcdkit.throwaway.ports import HOST, free_port
from etcdkit.throwaway.served import NotInstalled
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.medium


@pytest.fixture
def taken_port() -> Iterator[int]:
    port = free_port()
    with socket.create_server((HOST, port)):
        yield port


def test_a_port_that_was_taken_meanwhile_is_replaced(monkeypatch: pytest.MonkeyPatch, taken_port: int) -> None:
    ports = iter([taken_port])
    monkeypatch.setattr(member, "free_port", lambda: next(ports, None) or free_port())

    with EtcdServer() as server, server.client(timeout=PATIENCE_SECONDS) as client:
        client.rpc.kv.put(b"a")
        assert server.endpoint != f"{HOST}:{taken_port}"


def test_what_a_test_has_done_to_the_server_is_undone(etcd_server: EtcdServer) -> None:
    """It was killed, or paused, or nobody else knows the password."""
    endpoint = etcd_server.endpoint
    etcd_server.kill()
    etcd_server.reset()
    etcd_server.pause()
    etcd_server.reset()
    with etcd_server.client(timeout=PATIENCE_SECONDS) as client:
        client.rpc.kv.put(b"a")
        enable_authentication(client.rpc, "known to this test")
    etcd_server.reset()

    with Client(endpoint, timeout=PATIENCE_SECONDS) as client:
        assert client.rpc.kv.get(b"", prefix=True).count == 0
        assert not client.call(method.AUTH_STATUS, rpc.AuthStatusRequest()).enabled


def test_nothing_is_left_after_the_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    server = EtcdServer()
    with server:
        assert list(tmp_path.iterdir())
    assert not list(tmp_path.iterdir())
    server.stop()
    with pytest.raises(RuntimeError, match="it is not running"):
        server.client()


def test_our_etcd_needs_the_libraries_of_a_server(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "lmdb", None)

    with pytest.raises(NotInstalled, match=r"^etcd needs the libraries of a server: run.*\[server\]"):
        EtcdServer()
    EtcdServer(executable="/usr/bin/etcd")


def test_tls_with_another_etcd_names_the_library_that_it_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "cryptography", None)

    with pytest.raises(NotInstalled, match="pip install cryptography$"):
        EtcdServer(executable="/usr/bin/etcd", tls=True)


def test_alarms_and_v2_keys_do_not_reach_the_next_test() -> None:
    def ask_v2(verb: str) -> int:
        connection = HTTPConnection(server.endpoint)
        connection.request(verb, "/v2/keys/a%20folder%3F/key?value=1")
        status = connection.getresponse().status
        connection.close()
        return status

    with (
        EtcdServer(flags=["--quota-backend-bytes=1000000"]) as server,
        server.client(timeout=PATIENCE_SECONDS) as client,
    ):
        assert ask_v2("PUT") == 201
        with pytest.raises(EtcdError, match="database space exceeded"):
            for _ in range(1000):
                client.put("large", bytes(100_000))

        server.reset()

        client.put("large", bytes(100_000))
        assert ask_v2("GET") == 404


def test_a_closed_v2_api_is_no_reason_to_start_afresh() -> None:
    with EtcdServer(root_password="secret") as server, server.client(timeout=PATIENCE_SECONDS) as client:
        before = client.rpc.kv.put(b"key", b"").header.revision

        server.reset()

        assert client.rpc.kv.put(b"key", b"").header.revision > before
