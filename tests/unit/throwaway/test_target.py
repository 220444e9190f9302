"""The clients that tests get; those with TLS and a password are in test_server.py."""

import asyncio

import pytest

from etcdkit.testing import EtcdServer

pytestmark = pytest.mark.medium


def test_both_clients_reach_the_server(etcd_server: EtcdServer) -> None:
    target = etcd_server.target

    async def read() -> bytes:
        async with target.async_client() as client:
            return bytes((await client.rpc.kv.get(b"a")).kvs[0].value)

    with target.client() as client:
        client.rpc.kv.put(b"a", b"1")
    assert asyncio.run(read()) == b"1"
