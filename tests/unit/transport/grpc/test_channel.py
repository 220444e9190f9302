"""When the asynchronous client is connected. Its calls are in test_server.py."""

import asyncio
import socket

import pytest

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.transport.grpc.channel import Channel
from tests.unit.transport.grpc.silent_server import SETTINGS, silent_server


def connect(address: str, seconds: float) -> bool:
    async def run() -> bool:
        channel = Channel(address, connect_timeout=seconds)
        session = await channel.connect()
        is_alive = session.alive
        channel.close()
        return is_alive

    return asyncio.run(run())


@pytest.mark.usefixtures("http2")
def test_only_a_server_that_speaks_counts() -> None:
    """The kernel accepts connections for a program that hangs, too."""
    with silent_server(SETTINGS) as address:
        assert connect(address, 60.0)
    with silent_server(b"") as address, pytest.raises(EtcdError) as silent:
        connect(address, 0.01)
    assert silent.value.code == UNAVAILABLE and isinstance(silent.value.__cause__, TimeoutError)


@pytest.mark.usefixtures("http2")
def test_a_server_that_closes_is_no_server() -> None:
    async def run() -> None:
        def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writer.close()

        async with await asyncio.start_server(accept, "127.0.0.1", 0, family=socket.AF_INET) as server:
            port = server.sockets[0].getsockname()[1]
            with pytest.raises(EtcdError) as closed:
                await Channel(f"127.0.0.1:{port}").connect()
        assert closed.value.code == UNAVAILABLE

    asyncio.run(run())
