"""An HTTP peer whose answers the test sets."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from etcdkit.transport.http1.server import HttpServer


class Peer:
    """A member that always gives the same answer."""

    def __init__(self, answer: Response) -> None:
        self.answer = answer
        self.requests: list[tuple[str, str, dict[str, str], bytes]] = []

    async def handle(self, request: Request) -> Response:
        self.requests.append((request.method, request.url.path, dict(request.headers), await request.body()))
        return self.answer

    @asynccontextmanager
    async def serve(self) -> AsyncIterator[str]:
        loop = asyncio.get_running_loop()
        http = HttpServer(Starlette(routes=[Route("/{path:path}", self.handle, methods=["GET", "POST"])]), loop=loop)
        server = await loop.create_server(http.connection, "127.0.0.1", 0)
        try:
            yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        finally:
            server.close()
            http.abort()
            await server.wait_closed()
