"""The peer port of a running server."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from etcdkit.embed.peer_api import build_peer_api
from etcdkit.server.server import Server
from etcdkit.transport.http1.fetch import HttpAnswer, fetch
from etcdkit.transport.http1.server import HttpServer
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.running_server import running_server


class PeerPort:
    """A client of the peer port."""

    def __init__(self, url: str) -> None:
        self._url = url

    async def ask(self, path: str, body: bytes = b"", *, method: str = "GET") -> HttpAnswer:
        return await fetch(self._url + path, method=method, body=body, timeout_seconds=PATIENCE_SECONDS)


@asynccontextmanager
async def open_peer_port(directory: Path) -> AsyncIterator[tuple[Server, PeerPort]]:
    loop = asyncio.get_running_loop()
    async with running_server(directory) as (server, _):
        http = HttpServer(build_peer_api(server), loop=loop)
        tcp = await loop.create_server(http.connection, "127.0.0.1", 0)
        try:
            yield server, PeerPort(f"http://127.0.0.1:{tcp.sockets[0].getsockname()[1]}")
        finally:
            tcp.close()
            http.abort()
            await tcp.wait_closed()
