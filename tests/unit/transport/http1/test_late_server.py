"""A server that is built when its first client comes: nobody's bytes are lost, and nobody waits for ever."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import cast

from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.transport.http1.late_server import LateHttp
from etcdkit.transport.mux import Mux
from tests.support.event_loop import run, until


class Echo(asyncio.Protocol):
    """The protocol of the real server: it sends back what it gets."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        self._transport.write(data)


class Server:
    """The real server, which needs `is_ready` to be built."""

    def __init__(self) -> None:
        self.built = 0
        self.is_ready = asyncio.Event()
        self.error: Exception | None = None

    async def get(self) -> Server:
        await self.is_ready.wait()
        if self.error is not None:
            raise self.error
        self.built += 1
        return self

    def connection(self) -> asyncio.Protocol:
        return Echo()

    def connection_count(self) -> int:
        return 0


@asynccontextmanager
async def serving(server: Server) -> AsyncIterator[tuple[LateHttp, int]]:
    """Let a mux serve a port by `server`, which is built late; give the port."""
    loop = asyncio.get_running_loop()
    failures: list[BaseException] = []
    tasks = TaskOwner(failures.append)
    late = LateHttp(server.get, tasks)
    mux = Mux(loop=loop, http2=None, http1=late)
    listener = await loop.create_server(mux.connection, "127.0.0.1", 0)
    try:
        yield late, listener.sockets[0].getsockname()[1]
    finally:
        listener.close()
        late.abort()
        await tasks.close()
    assert not failures


def test_what_clients_sent_before_is_answered() -> None:
    async def scenario() -> None:
        server = Server()
        async with serving(server) as (late, port):
            streams = [await asyncio.open_connection("127.0.0.1", port) for _ in range(3)]
            for number, (_, writer) in enumerate(streams):
                writer.write(b"GET %d first" % number)
            await until(lambda: len(late.waiting) == 3)
            assert (late.connection_count(), server.built) == (3, 0)
            for _, writer in streams:
                writer.write(b" and more")
                await writer.drain()

            server.is_ready.set()
            for number, (reader, writer) in enumerate(streams):
                assert await reader.readexactly(20) == b"GET %d first and more" % number
                writer.close()
            assert not late.waiting

            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(b"GET later")
            assert await reader.readexactly(9) == b"GET later"
            assert server.built == len(streams), "the last client found the server there"
            writer.close()

    run(scenario())


def test_a_client_that_left_does_no_harm() -> None:
    async def scenario() -> None:
        server = Server()
        async with serving(server) as (late, port):
            _, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(b"GET /")
            await until(lambda: len(late.waiting) == 1)
            late.abort()
            await until(lambda: not late.waiting)
            server.is_ready.set()
            await until(lambda: server.built == 1)
            writer.close()

    run(scenario())


def test_if_it_cannot_be_built_clients_are_dropped() -> None:
    async def scenario() -> None:
        server = Server()
        server.error = ImportError("no module")
        server.is_ready.set()
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        async with serving(server) as (_, port):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            writer.write(b"GET /")
            try:
                assert await reader.read() == b""
            except ConnectionResetError:
                pass
            writer.close()

    run(scenario())
