"""A connection that keeps the event loop busy lets other threads run. An ordinary one causes no sleep."""

import asyncio
import sys
import threading
import time

import pytest

from etcdkit.transport import gil
from etcdkit.transport.grpc import UnaryMethod
from etcdkit.transport.http1.server import HttpServer
from tests.support.faults.floods import requests
from tests.support.transport.pair import Wire
from tests.unit.transport.served_turns import PATH, Served, opened_calls, slow, some

CHUNKED_HEAD = b"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
# On h2, even a few frames can use up a turn.
FAST_PARSER = pytest.mark.needs("binding")


@pytest.fixture
def sleeps(monkeypatch):
    recorded = []
    monkeypatch.setattr(gil, "sleep", recorded.append)
    return recorded


@pytest.fixture
def no_forced_switches():
    """A busy event loop has the same effect: its polls restart the switch interval."""
    interval = sys.getswitchinterval()
    sys.setswitchinterval(60)
    yield
    sys.setswitchinterval(interval)


def test_a_thread_runs_while_a_connection_uses_every_turn(no_forced_switches):
    served = Served(UnaryMethod(slow([])))
    thread = threading.Thread(target=time.sleep, args=(0.01,))
    thread.start()

    served.session.data_received(some(requests(PATH, b""), 1000))
    while served.loop.due and thread.is_alive():
        served.loop.turn()
    was_starved = thread.is_alive()
    thread.join()

    assert not was_starved


@pytest.mark.parametrize(("count", "yields"), [pytest.param(1, False, marks=FAST_PARSER), (2, True)])
def test_slow_calls_yield_only_if_more_are_waiting(sleeps, count, yields):
    Served(UnaryMethod(slow([]))).session.data_received(some(requests(PATH, b""), count))

    assert bool(sleeps) == yields


@pytest.mark.parametrize(("count", "yields"), [pytest.param(10, False, marks=FAST_PARSER), (10_000, True)])
def test_only_long_parsing_of_http2_yields(sleeps, count, yields):
    Served(UnaryMethod(slow([]))).session.data_received(opened_calls(count))

    assert bool(sleeps) == yields


class HttpWire(Wire):
    def is_closing(self):
        return self.closed


@pytest.mark.parametrize(("chunks", "yields"), [(10, False), (100_000, True)])
def test_only_long_parsing_of_http1_yields(sleeps, chunks, yields):
    async def app(scope, receive, send):
        await receive()

    async def upload():
        connection = HttpServer(app, loop=asyncio.get_running_loop()).connection()
        connection.connection_made(HttpWire())
        connection.data_received(CHUNKED_HEAD + b"8\r\n12345678\r\n" * chunks)
        connection.connection_lost(None)

    asyncio.run(upload())

    assert bool(sleeps) == yields
