"""The ports of a member: bound all or not at all, and open to the peers before the clients."""

import asyncio
import os
import resource
import socket
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.embed.etcd import Etcd
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.start.states import Notice, PeerState
from etcdkit.embed.start.waiter import Waiter
from etcdkit.embed.start.waiting_app import build_waiting_app
from etcdkit.embed.tls import MemberTls
from etcdkit.transport.grpc.channel import Channel
from etcdkit.transport.http1.fetch import fetch
from etcdkit.transport.mux import RESERVED_BY_CLIENTS, Mux, descriptor_limit, next_descriptor
from etcdkit.transport.tls import Credentials, TlsClient, TlsSettings
from tests.support.certificates import Authority
from tests.support.event_loop import run
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.running_server import make_config
from tests.unit.log_lines import Lines, logger_with

ANY_PORT = "http://127.0.0.1:0"


@pytest.fixture
def taken_url() -> Iterator[str]:
    """A URL whose port is in use."""
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        yield f"http://127.0.0.1:{taken.getsockname()[1]}"


def make_listeners(directory: Path, log: Any = None, **urls: tuple[str, ...]) -> Listeners:
    settings: dict[str, Any] = {"listen_client_urls": (ANY_PORT,), "listen_peer_urls": (ANY_PORT,), **urls}
    return Listeners(make_config(directory, **settings), log or silent_logger(), asyncio.get_running_loop())


def test_endpoints_have_the_real_ports(tmp_path: Path) -> None:
    path = tmp_path / "clients"

    async def scenario() -> None:
        listeners = make_listeners(tmp_path, listen_client_urls=(ANY_PORT, f"unix://{path}:0"))
        listeners.bind()
        first, second = listeners.client_endpoints
        assert first.startswith("127.0.0.1:") and int(first.partition(":")[2]) > 0
        assert second == f"unix://{path}:0"
        listeners.close()

    run(scenario())


def test_a_port_in_use_gives_the_others_back(tmp_path: Path, taken_url: str) -> None:
    lines = Lines()

    async def scenario() -> None:
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            free = probe.getsockname()[1]
        clients = (f"http://127.0.0.1:{free}",)
        with pytest.raises(OSError, match="[Aa]ddress already in use"):
            make_listeners(tmp_path, listen_client_urls=clients, listen_metrics_urls=(taken_url,)).bind()
        again = make_listeners(tmp_path, listen_client_urls=clients)
        again.bind()
        again.close()
        with pytest.raises(OSError, match="[Aa]ddress already in use"):
            make_listeners(
                tmp_path, logger_with(lines), listen_client_urls=(taken_url,), listen_peer_urls=(taken_url,)
            ).bind()

    run(scenario())
    assert [line["msg"] for line in lines.lines] == ["creating peer listener failed"], "as etcd, it binds them first"


def test_peers_are_served_before_the_clients(tmp_path: Path) -> None:
    """Connections wait in the kernel until then. Here, no service exists, so each ends as soon as it is accepted."""

    async def scenario() -> None:
        loop = asyncio.get_running_loop()
        listeners = make_listeners(tmp_path, listen_metrics_urls=(ANY_PORT,))
        listeners.bind()
        listeners.connect([Mux(loop=loop, http2=None, http1=None) for _ in range(3)])
        connections = [await asyncio.open_connection("127.0.0.1", listener.port) for listener in listeners._all]
        ends = []
        for reader, writer in connections:
            writer.write(b"GET / HTTP/1.1\r\n\r\n")
            ends.append(asyncio.ensure_future(reader.read()))
        clients, peers, metrics = ends
        await listeners.listen_to_peers()
        assert await peers == b""
        assert not clients.done() and not metrics.done()
        await listeners.listen_to_monitors()
        assert await metrics == b"" and not clients.done()
        await listeners.listen_to_clients()
        assert await clients == b""
        for _, writer in connections:
            writer.close()
        listeners.close()

    run(scenario())


def test_a_waiting_member_answers_its_peers_when_clients_have_all_their_descriptors(tmp_path: Path) -> None:
    """Otherwise clients that wait for a restored cluster would keep its members from agreeing."""

    async def scenario() -> int:
        tls = MemberTls(make_config(tmp_path), silent_logger(), asyncio.get_running_loop())
        app = build_waiting_app(lambda: Notice(PeerState.NO_DATA))
        with closing(make_listeners(tmp_path)) as listeners, ExitStack() as stack:
            listeners.bind()
            limits = resource.getrlimit(resource.RLIMIT_NOFILE)
            stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
            resource.setrlimit(resource.RLIMIT_NOFILE, (next_descriptor() + 400, limits[1]))
            async with listeners.answering_peers(app, tls, Waiter(silent_logger())):
                while next_descriptor() < descriptor_limit(RESERVED_BY_CLIENTS):
                    stack.callback(os.close, os.open(os.devnull, os.O_RDONLY))
                url = f"http://127.0.0.1:{listeners.peer_ports[0]}/members"
                return (await fetch(url, timeout_seconds=PATIENCE_SECONDS)).status

    assert run(scenario()) == 503


@pytest.mark.parametrize("has_http_port", [False, True])
def test_one_port_with_and_without_tls(tmp_path: Path, has_http_port: bool) -> None:
    authority = Authority(tmp_path, "ca")
    pair = authority.issue("member")
    grpc_address = f"127.0.0.1:{free_port()}"
    http_address = f"127.0.0.1:{free_port()}" if has_http_port else grpc_address
    files = {"cert_file": str(pair.cert), "key_file": str(pair.key), "trusted_ca_file": str(authority.cert)}
    config = make_config(
        tmp_path,
        listen_client_urls=(f"http://{grpc_address}", f"https://{grpc_address}"),
        listen_client_http_urls=(f"http://{http_address}", f"https://{http_address}") if has_http_port else (),
        listen_peer_urls=(ANY_PORT,),
        **files,
    )

    async def scenario() -> None:
        loop, log = asyncio.get_running_loop(), silent_logger()
        known = Credentials(TlsSettings(**files), log)
        stranger = Credentials(TlsSettings(trusted_ca_file=str(authority.cert)), log)
        etcd = Etcd(config, log)
        await etcd.start()
        try:
            for scheme, context in (("http", None), ("https", known.grpc_context())):
                url = f"{scheme}://{http_address}/version"
                assert (await fetch(url, timeout_seconds=None, tls=TlsClient(known, loop=loop))).status == 200
                with closing(Channel(grpc_address, connect_timeout=PATIENCE_SECONDS, ssl_context=context)) as channel:
                    assert await channel.unary(b"/etcdserverpb.Maintenance/Status", b"")
            with pytest.raises(OSError):
                await fetch(url, timeout_seconds=None, tls=TlsClient(stranger, loop=loop))
        finally:
            await etcd.stop()

    run(scenario())


@pytest.mark.parametrize("http_urls", [(), ("http://localhost:0",)])
def test_the_logged_address_opens_the_dashboard(tmp_path, http_urls):
    lines = Lines()
    config = make_config(
        tmp_path, listen_client_urls=(ANY_PORT,), listen_client_http_urls=http_urls, listen_peer_urls=(ANY_PORT,)
    )

    async def scenario():
        etcd = Etcd(config, logger_with(lines))
        await etcd.start()
        try:
            (url,) = [line["url"] for line in lines.lines if line["msg"] == "serving the dashboard"]
            assert (await fetch(url, timeout_seconds=PATIENCE_SECONDS)).status == 200
        finally:
            await etcd.stop()

    run(scenario())
