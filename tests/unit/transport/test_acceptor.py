"""Waiting connections are accepted in batches, and none is lost while file descriptors lack."""

import asyncio
import resource
import socket
from contextlib import ExitStack, closing

from etcdkit.transport.acceptor import ACCEPTS_PER_TURN_MAX, RETRY_SECONDS
from etcdkit.transport.listener import Listener
from tests.support.event_loop import run, until
from tests.unit.log_lines import Lines, logger_with


class Greeter(asyncio.Protocol):
    def connection_made(self, transport):
        transport.write(b"hello")
        transport.close()


def connect(stack, listener):
    client = stack.enter_context(socket.create_connection(("127.0.0.1", listener.port)))
    client.setblocking(False)
    return client


def test_a_turn_accepts_a_batch():
    async def scenario():
        loop, made, counts = asyncio.get_running_loop(), [], []
        listener = Listener("127.0.0.1", 0, lambda: made.append(Greeter()) or made[-1], loop=loop)
        with closing(listener), ExitStack() as stack:
            listener.bind()
            clients = [connect(stack, listener) for _ in range(3 * ACCEPTS_PER_TURN_MAX)]
            await listener.start()
            await until(lambda: counts.append(len(made)) or len(made) == len(clients))
            assert {await loop.sock_recv(client, 5) for client in clients} == {b"hello"}
        return set(counts)

    counts = run(scenario())

    assert counts - {0} == {ACCEPTS_PER_TURN_MAX * turn for turn in (1, 2, 3)}


def test_without_file_descriptors_connections_wait_and_one_line_is_logged():
    lines = Lines()

    async def scenario():
        loop = asyncio.get_running_loop()
        listener = Listener("127.0.0.1", 0, Greeter, loop=loop, log=logger_with(lines))
        limits = resource.getrlimit(resource.RLIMIT_NOFILE)
        with closing(listener), ExitStack() as stack:
            await listener.start()
            client = connect(stack, listener)
            resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
            try:
                await until(lambda: bool(lines.lines))
                await asyncio.sleep(2 * RETRY_SECONDS)  # The loop's timers run in order: it has tried again.
            finally:
                resource.setrlimit(resource.RLIMIT_NOFILE, limits)
            assert await loop.sock_recv(client, 5) == b"hello"

    run(scenario())

    assert [line["msg"] for line in lines.lines] == ["cannot accept connections; they wait until it is possible"]


def test_a_connection_that_is_accepted_while_the_listener_closes_is_not_served():
    async def scenario():
        loop = asyncio.get_running_loop()

        def make():
            loop.call_soon(listener.close)
            return Greeter()

        listener = Listener("127.0.0.1", 0, make, loop=loop)
        await listener.start()
        with ExitStack() as stack:
            assert await loop.sock_recv(connect(stack, listener), 5) == b""

    run(scenario())
