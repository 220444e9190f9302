"""The HTTP server of `etcdctl dashboard`."""

import asyncio
import http.client
from collections.abc import AsyncGenerator, Callable
from typing import Any

import pytest

from etcdkit.api.dashboard import app
from etcdkit.api.dashboard.app import Dashboard
from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields
from etcdkit.api.dashboard.guard import HEADER, Guard
from etcdkit.cli.etcdctl.dashboard.http_server import DashboardServer
from tests.support.patience import PATIENCE_SECONDS


def serve(scenario: Callable[[http.client.HTTPConnection], None]) -> None:
    """Run a scenario in another thread than the event loop, with a connection to a server."""

    async def running() -> None:
        calls: Any = None
        dashboard = Dashboard(Guard("1", lambda host: True))
        with DashboardServer(("127.0.0.1", 0), dashboard, calls, {"user": "x"}, asyncio.get_running_loop()) as server:
            server.start()
            connection = http.client.HTTPConnection("127.0.0.1", server.server_port, timeout=PATIENCE_SECONDS)
            await asyncio.to_thread(scenario, connection)
            connection.close()
            await asyncio.to_thread(server.shutdown)

    asyncio.run(running())


def test_requests_on_one_connection() -> None:
    def scenario(connection: http.client.HTTPConnection) -> None:
        for path, method, status in (
            ("/dashboard/", "GET", 200),
            ("/dashboard/style.css", "HEAD", 200),
            ("/dashboard/api/session", "POST", 200),
            ("/dashboard/api/nothing", "POST", 404),
            ("/dashboard/api/session", "GET", 405),
        ):
            connection.request(method, path, headers={HEADER: "1"})
            response = connection.getresponse()
            body = response.read()
            assert response.status == status and bool(body) == (method != "HEAD"), path

    serve(scenario)


@pytest.mark.slow
def test_a_stream_ends_when_the_browser_leaves(monkeypatch: pytest.MonkeyPatch) -> None:
    ended = asyncio.Event()

    async def endless(calls: ClusterCalls, fields: Fields) -> AsyncGenerator[bytes]:
        try:
            yield b"first"
            yield b"second"
            await asyncio.Event().wait()
        finally:
            ended.set()

    monkeypatch.setattr(app, "STREAMS", {"watch": endless})
    loops: list[asyncio.AbstractEventLoop] = []

    async def wait_ended() -> None:
        async with asyncio.timeout(PATIENCE_SECONDS):
            await ended.wait()

    def scenario(connection: http.client.HTTPConnection) -> None:
        connection.request("POST", "/dashboard/api/watch", headers={HEADER: "1"})
        response = connection.getresponse()
        assert response.read(11) == b"firstsecond"
        response.close()
        connection.close()
        asyncio.run_coroutine_threadsafe(wait_ended(), loops[0]).result(PATIENCE_SECONDS)

    original = DashboardServer.start

    def start(server: DashboardServer) -> None:
        loops.append(server.loop)
        original(server)

    monkeypatch.setattr(DashboardServer, "start", start)
    serve(scenario)
