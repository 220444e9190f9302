"""Connections by name, while the name server is slow."""

import asyncio
import socket
import threading
from functools import partial

import pytest
import uvloop

from etcdkit.base.errors import EtcdError
from etcdkit.base.go.urls import Url
from etcdkit.base.log import silent_logger
from etcdkit.transport import host_names
from etcdkit.transport.dial.lookup import find_places
from etcdkit.transport.grpc.blocking import BlockingChannel
from etcdkit.transport.host_names import connect_tcp
from etcdkit.transport.http1.fetch import connect, fetch
from etcdkit.transport.tls import Credentials, TlsClient, TlsSettings
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.transport.dead_address import dropping


@pytest.fixture
def port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener.getsockname()[1]


def places(*addresses):
    return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, 0)) for address in addresses]


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_name_that_hangs_is_looked_up_once_and_holds_up_nothing(monkeypatch, port, scheme):
    over, threads = threading.Event(), []

    def look_up(host, *_, **__):
        if host == "well.test":
            return places("127.0.0.1")
        threads.append(threading.current_thread())
        over.wait(PATIENCE_SECONDS)
        raise socket.gaierror(socket.EAI_AGAIN, "no answer")

    async def run():
        tls = TlsClient(Credentials(TlsSettings(), silent_logger()), loop=asyncio.get_running_loop())
        for _ in range(40):
            with pytest.raises(TimeoutError):
                await connect(Url(scheme, f"hangs.test:{port}", ""), asyncio.Protocol, tls=tls, dial_seconds=0.001)
        patient = asyncio.create_task(connect(Url(scheme, f"hangs.test:{port}", ""), asyncio.Protocol, tls=tls))
        await connect(Url("http", f"well.test:{port}", ""), Closing, tls=None)
        assert not patient.done()
        over.set()
        with pytest.raises(socket.gaierror, match="no answer"):
            await patient

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    asyncio.run(run())
    assert [thread.daemon for thread in threads] == [True]


def test_the_dial_timeout_of_a_request_begins_after_the_look_up(monkeypatch, port):
    """A member that joins asks each URL only once, and a look-up takes 5 s if the first name server is down."""
    found = []

    async def find_slowly(host):
        await asyncio.sleep(0.05)
        found.append(host)
        return ["127.0.0.2"]

    async def run():
        async with asyncio.timeout(PATIENCE_SECONDS):
            with pytest.raises(TimeoutError):
                await fetch(f"http://slow.test:{port}/members", timeout_seconds=None, dial_seconds=0.01)

    monkeypatch.setattr(host_names, "find_addresses", find_slowly)
    with dropping("127.0.0.2", port):
        asyncio.run(run())
    assert found == ["slow.test"]


def test_the_blocking_client_shares_a_look_up_that_hangs(monkeypatch):
    over, asked = threading.Event(), []

    def look_up(host, *_, **__):
        over.wait(PATIENCE_SECONDS)
        asked.append(host)
        return places("127.0.0.1")

    async def run():
        found = host_names.look_up(partial(find_places, "slow.test", 1))
        over.set()
        return await found

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    for _ in range(3):
        with pytest.raises(EtcdError, match="i/o timeout"):
            BlockingChannel("slow.test:1", connect_timeout=0.01).connect()
    assert asyncio.run(run()) == [(socket.AF_INET, ("127.0.0.1", 0))]
    assert asked == ["slow.test"]


def test_each_connection_asks_again_and_tries_all_addresses(monkeypatch, port):
    answers = [places("127.0.0.2"), places("127.0.0.2", "127.0.0.1")]

    async def run():
        with pytest.raises(ConnectionRefusedError):
            await connect(Url("http", f"moves.test:{port}", ""), Closing, tls=None)
        await connect(Url("http", f"moves.test:{port}", ""), Closing, tls=None)

    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: answers.pop(0))
    asyncio.run(run())
    assert not answers


@pytest.mark.parametrize("run_loop", [asyncio.run, uvloop.run])
def test_an_address_that_drops_packets_is_overtaken(monkeypatch, port, run_loop):
    protocols = [asyncio.Protocol()]  # only the winner may take one

    async def run():
        transport, _ = await asyncio.wait_for(connect_tcp(protocols.pop, "two.test", port), PATIENCE_SECONDS)
        assert transport.get_extra_info("peername") == ("127.0.0.1", port)
        assert transport.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
        transport.close()

    with dropping("127.0.0.2", port):
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: places("127.0.0.2", "127.0.0.1"))
        run_loop(run())


def test_a_slow_address_can_still_win_and_the_losers_are_closed(monkeypatch, port):
    async def run():
        loop, sockets, all_started = asyncio.get_running_loop(), [], asyncio.Event()
        sock_connect = loop.sock_connect

        async def connect_late(sock, address):
            sockets.append(sock)
            if len(sockets) == 2:
                all_started.set()
                await loop.create_future()
            await all_started.wait()
            await sock_connect(sock, address)

        monkeypatch.setattr(loop, "sock_connect", connect_late)
        transport, _ = await asyncio.wait_for(connect_tcp(asyncio.Protocol, "two.test", port), PATIENCE_SECONDS)
        assert [sock.fileno() >= 0 for sock in sockets] == [True, False]
        transport.close()

    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: places("127.0.0.1", "127.0.0.2"))
    asyncio.run(run())


@pytest.mark.parametrize("run_loop", [asyncio.run, uvloop.run])
@pytest.mark.parametrize("is_cancelled", [True, False])
def test_a_connection_that_ends_at_once_is_not_closed_twice(monkeypatch, port, run_loop, is_cancelled):
    """A socket object that kept its number would later close another file. Only older versions of uvloop show it."""

    async def run():
        winner = socket.create_connection(("127.0.0.1", port))

        async def race(*_):
            if is_cancelled:
                dial.cancel()
            return winner

        monkeypatch.setattr(host_names, "_race_sockets", race)
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: places("127.0.0.1", "127.0.0.2"))
        dial = asyncio.create_task(connect_tcp(Closing, "two.test", port))
        await asyncio.wait([dial])
        assert dial.cancelled() == is_cancelled
        return winner

    assert run_loop(run()).detach() == -1


def test_the_second_attempt_is_of_the_other_family():
    assert host_names._alternate_families(["::1", "::2", "::3", "127.0.0.1"]) == ["::1", "127.0.0.1", "::2", "::3"]


def test_the_error_is_about_an_address_that_the_local_one_can_reach(monkeypatch, port):
    async def run():
        with pytest.raises(ConnectionRefusedError):
            await connect_tcp(Closing, "both.test", port, ("127.0.0.1", 0))

    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: places("::1", "127.0.0.2"))
    asyncio.run(run())


def test_a_link_local_address_keeps_its_interface(monkeypatch):
    place, dialled = ("fe80::1", 2380, 0, 7), []

    async def refuse(_, address):
        dialled.append(address)
        raise ConnectionRefusedError

    async def run():
        monkeypatch.setattr(asyncio.get_running_loop(), "sock_connect", refuse)
        with pytest.raises(ConnectionRefusedError):
            await connect_tcp(Closing, "near.test", 2380, None)

    # The socket is never connected. It is of IPv4 because not every machine has IPv6.
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: [(socket.AF_INET, socket.SOCK_STREAM, 6, "", place)])
    asyncio.run(run())
    assert dialled == [place]


class Closing(asyncio.Protocol):
    def connection_made(self, transport):
        transport.close()
