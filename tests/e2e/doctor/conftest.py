import pytest

from tests.support.machine import go_etcd, need_binding


@pytest.fixture(scope="module", autouse=True)
def binding():
    """These tests wait until doctor finds nothing else, and a member on h2 is always a finding."""
    need_binding()


@pytest.fixture(params=["ours", "3.5.37", "3.6.18", "3.7.5"])
def executable(request):
    return "" if request.param == "ours" else str(go_etcd(request.param) / "etcd")
