"""The gateway before real servers, some of which are gone."""

import asyncio
import random
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager

from etcdkit.base.log import silent_logger
from etcdkit.proxy.gateway.gateway import TcpGateway
from etcdkit.proxy.gateway.remotes import GatewayEndpoint, Remotes
from etcdkit.transport.listener import Listener
from etcdkit.transport.srv import SrvTarget
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.proxy.behind import ask_name, server


@asynccontextmanager
async def gateway(*ports: int) -> AsyncIterator[int]:
    remotes = Remotes([GatewayEndpoint(SrvTarget("127.0.0.1", port)) for port in ports], random.Random(1))
    made = TcpGateway(remotes, retry_seconds=0.01, check=None, log=silent_logger())
    listener = Listener("127.0.0.1", 0, made.accept, loop=asyncio.get_running_loop())
    await listener.start()
    retrying = asyncio.create_task(made.keep_retrying())
    try:
        yield listener.port
    finally:
        retrying.cancel()
        listener.close()
        await made.close()


def test_connections_go_to_all_in_turn_and_pass_by_a_dead_one() -> None:
    async def run() -> list[str]:
        async with AsyncExitStack() as stack:
            ports = [await stack.enter_async_context(server(name)) for name in "ab"]
            port = await stack.enter_async_context(gateway(ports[0], free_port(), ports[1]))
            return sorted([await ask_name(port) for _ in range(4)])

    assert asyncio.run(run()) == ["a", "a", "b", "b"]


def test_a_member_that_comes_back_is_used_again() -> None:
    async def run() -> None:
        behind = free_port()
        async with gateway(behind) as port:
            assert await ask_name(port) == ""
            async with server("back", port=behind), asyncio.timeout(PATIENCE_SECONDS):
                while await ask_name(port) != "back":
                    pass

    asyncio.run(run())


def test_megabytes_pass_both_ways() -> None:
    data = random.Random(1).randbytes(8 << 20)

    async def run() -> bytes:
        async with server("echo") as behind, gateway(behind) as port, asyncio.timeout(PATIENCE_SECONDS):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(data)
            received = await reader.readexactly(len(b"echo\n") + len(data))
            writer.close()
            return received

    assert asyncio.run(run()) == b"echo\n" + data
