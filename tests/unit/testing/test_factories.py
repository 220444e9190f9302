"""Fixtures with settings of their own. `etcd` and `async_etcd` are used in examples/testing, too."""

import subprocess
import sys

import pytest

from etcdkit import AsyncClient, Client, Closed
from etcdkit.base.errors import EtcdError
from etcdkit.testing import factories

pytestmark = pytest.mark.medium

small_server = factories.etcd_server(flags=["--max-request-bytes=1000"], scope="module")
small_etcd = factories.etcd("small_server")
small_async_etcd = factories.async_etcd("small_server")


def test_the_flags_reach_the_server(small_etcd: Client) -> None:
    small_etcd.rpc.kv.put(b"a", bytes(100))
    with pytest.raises(EtcdError, match="request is too large"):
        small_etcd.rpc.kv.put(b"a", bytes(2000))


@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_each_test_begins_with_an_empty_server(small_async_etcd: AsyncClient) -> None:
    assert (await small_async_etcd.rpc.kv.get(b"", prefix=True)).count == 0


def test_a_block_closes_the_client(etcd):
    with etcd:
        changes = etcd.watch("a")
    with pytest.raises(Closed):
        changes.read(1)


@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_a_block_closes_the_async_client(async_etcd):
    async with async_etcd:
        changes = async_etcd.watch("a")
    with pytest.raises(Closed):
        await changes.read(1)


LEFT_OPEN = """
import threading, time, pytest
from etcdkit import Client

@pytest.fixture(scope="module", autouse=True)
def service(etcd_server):
    with etcd_server.client(timeout=None).register("wanted", "", ttl=600):
        yield

@pytest.fixture(scope="module")
def late(etcd_server):
    with etcd_server.client(timeout=None).register("late", "", ttl=600):
        yield

def test_first(etcd, etcd_env, request):
    request.getfixturevalue("late")
    etcd.register("left/a", "", ttl=600).__enter__()
    Client(timeout=None).register("left/b", "", ttl=600).__enter__()
    etcd.queue("left/q").schedule("tick", "", every=0.01).__enter__()

def test_next(etcd):
    while not etcd.get("late", timeout=None):
        assert any("registration b'late'" == each.name for each in threading.enumerate())
        time.sleep(0.05)
    while not etcd.get("wanted", timeout=None) or any("left/" in each.name for each in threading.enumerate()):
        assert etcd.count("left/", timeout=None) == 0
        time.sleep(0.05)
    assert etcd.count("left/", timeout=None) == 0
"""


@pytest.mark.slow
def test_only_the_registration_of_a_wider_fixture_returns_in_the_next_test(tmp_path):
    (tmp_path / "test_it.py").write_text(LEFT_OPEN)
    result = subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, capture_output=True, text=True)
    assert "2 passed" in result.stdout, result.stdout
