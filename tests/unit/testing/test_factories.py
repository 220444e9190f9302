"""Fixtures with settings of their own. `etcd` and `async_etcd` are used in examples/testing, too."""

from __future__ import annotations

import pytest

from etcdkit import AsyncClient, Client
from etcdkit.base.errors import EtcdError
from etcdkit.testing import factories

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
