"""For the tests of queues: our member and Go's, both clients, and a namespace for each test."""

import pytest

from etcdkit import Client
from etcdkit.testing import EtcdServer
from tests.support.client_halves import HALVES
from tests.support.machine import go_etcd
from tests.support.patience import PATIENCE_SECONDS


@pytest.fixture(scope="module", params=["ours", "3.7.5"])
def server(request):
    executable = "" if request.param == "ours" else str(go_etcd(request.param) / "etcd")
    with EtcdServer(executable=executable) as running:
        yield running


@pytest.fixture(params=HALVES)
def client(server, request):
    return HALVES[request.param](server.endpoint, namespace=f"{request.node.name}/", timeout=PATIENCE_SECONDS)


@pytest.fixture
def other(server, request):
    with Client(server.endpoint, namespace=f"{request.node.name}/", timeout=PATIENCE_SECONDS) as made:
        yield made


@pytest.fixture
def patient_requests(monkeypatch):
    """Otherwise a take with a short timeout gives the server only two seconds for each answer."""
    for wait in ("aio.waiting.AsyncWait", "sync.waiting.Wait"):
        monkeypatch.setattr(f"etcdkit.client.{wait}.request_seconds", lambda *_: PATIENCE_SECONDS)
