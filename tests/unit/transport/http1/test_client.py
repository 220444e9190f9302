"""How a connection ends. Requests and responses: test_fetch.py and ../peer/test_client.py."""

import asyncio
import socket

import pytest

from etcdkit.transport.http1.client import IncomingAnswer
from etcdkit.transport.http1.client_connection import ClientConnection
from etcdkit.transport.http1.message import HttpFailed
from etcdkit.transport.http1.request_head import format_head
from tests.support.event_loop import run

HEAD = format_head("GET", "/", {"Host": "member"}.items())


def test_a_body_without_a_length_ends_with_the_connection_and_later_requests_fail() -> None:
    async def scenario() -> None:
        near, far = socket.socketpair()
        _, connection = await asyncio.get_running_loop().create_unix_connection(ClientConnection, sock=near)
        first, second = IncomingAnswer(connection), IncomingAnswer(connection)
        with far:
            connection.ask(HEAD, first)
            far.sendall(b"HTTP/1.1 200 OK\r\n\r\nall of it")
            far.shutdown(socket.SHUT_WR)
            assert (await first.wait()).body == b"all of it"
            await connection.wait_closed()

        connection.ask(HEAD, second)
        with pytest.raises(HttpFailed, match="unexpected EOF"):
            await second.wait()

    run(scenario())
