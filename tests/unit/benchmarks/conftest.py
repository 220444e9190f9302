import pytest

from benchmarks.member import DEBIAN_ETCD, WITH_DEFAULTS, Contender
from etcdkit.transport.http2.choice import find_binding_fault
from tests.support.machine import need, need_binding


@pytest.fixture(params=WITH_DEFAULTS)
def contender(request: pytest.FixtureRequest) -> Contender:
    if request.param is Contender.DEBIAN:
        need("etcd34", lambda: DEBIAN_ETCD if DEBIAN_ETCD.exists() else None)
    return request.param


@pytest.fixture(autouse=True)
def load_clients(monkeypatch: pytest.MonkeyPatch) -> None:
    """They import the binding. Without it, a test is skipped when it starts one."""
    if find_binding_fault():
        monkeypatch.setattr("benchmarks.clients.protocol.start_process", lambda *_, **__: need_binding())
