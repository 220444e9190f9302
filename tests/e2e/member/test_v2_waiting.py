"""Clients of the v2 API that wait: many of them cost little, all hear of the event, and none is kept that hung up."""

import http.client
import json
import resource
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from tests.e2e.member.measuring import resident_bytes
from tests.support.harness import EtcdProcess, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=5)

WAITING: Final = 10_000
# 7.5 were measured; etcd 3.4 takes 29.
KIB_EACH_MAX: Final = 15
REQUEST: Final = b"GET /v2/keys/a?wait=true HTTP/1.1\r\nHost: localhost\r\n\r\n"


@contextmanager
def many_files() -> Iterator[int]:
    """Raise the limit of open files, which a child takes over; yields how many clients there may be."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    try:
        yield min(WAITING, hard - 500)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def ask(server: EtcdProcess, method: str, path: str, body: str | None = None) -> Any:
    connection = http.client.HTTPConnection(server.endpoint, timeout=PATIENCE_SECONDS)
    connection.request(method, path, body, {"Content-Type": "application/x-www-form-urlencoded"} if body else {})
    answer = json.loads(connection.getresponse().read())
    connection.close()
    return answer


def test_ten_thousand_clients_wait(tmp_path: Path) -> None:
    with many_files() as count, start_etcd(tmp_path, binary=ours_binary("etcd")) as server:

        def waiting() -> int:
            return int(ask(server, "GET", "/v2/stats/store")["watchers"])

        before = resident_bytes(server.pid)
        host, _, port = server.endpoint.rpartition(":")
        clients = []
        for _ in range(count):
            clients.append(socket.create_connection((host, int(port)), PATIENCE_SECONDS))
            clients[-1].sendall(REQUEST)
        wait_until(lambda: waiting() == count, "all wait")
        assert (resident_bytes(server.pid) - before) / 1024 / count < KIB_EACH_MAX

        for client in clients[::2]:
            client.close()
        wait_until(lambda: waiting() == count - len(clients[::2]), "half of them are forgotten")

        ask(server, "PUT", "/v2/keys/a", "value=news")
        for client in clients[1::2]:
            heard = b""
            while not heard.endswith(b"\r\n0\r\n\r\n"):
                piece = client.recv(4096)
                assert piece, heard
                heard += piece
            assert b'"value":"news"' in heard
            client.close()
        assert waiting() == 0
