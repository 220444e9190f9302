"""The HTTP server of `etcdctl dashboard`: the standard library's, so that plain etcdctl needs no other one.

thread per connection > request > event loop of the client > reply > same thread
"""

import asyncio
import select
import socket
import threading
from collections.abc import AsyncGenerator, Coroutine, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final

from etcdkit.api.dashboard.app import BODY_BYTES_MAX, Dashboard, DashboardRequest, Reply
from etcdkit.api.dashboard.calls import ClusterCalls

# How often a stream without news looks whether the browser is still there.
LOOK_SECONDS: Final = 1.0


class DashboardServer(ThreadingHTTPServer):
    """Serves one dashboard. Invariant: `loop` runs in another thread than the requests."""

    daemon_threads = True

    def __init__(
        self,
        address: tuple[str, int],
        dashboard: Dashboard,
        calls: ClusterCalls,
        session: Mapping[str, Any],
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        self.dashboard = dashboard
        self.calls = calls
        self.session = session
        self.loop = loop
        super().__init__(address, _Handler)

    def start(self) -> None:
        """Serve in a thread of its own."""
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request: object, client_address: object) -> None:
        """Do nothing: a browser may close its connections at any time."""


class _Handler(BaseHTTPRequestHandler):
    server: DashboardServer
    protocol_version = "HTTP/1.1"
    timeout = 120  # of an idle connection
    server_version = "etcdctl"
    sys_version = ""

    def log_message(self, format: str, *arguments: object) -> None:
        """Do nothing: the terminal belongs to the address of the page."""

    def do_GET(self) -> None:
        self._serve()

    do_HEAD = do_POST = do_PUT = do_DELETE = do_OPTIONS = do_GET

    def _serve(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        request = DashboardRequest(self.command, self.path.partition("?")[0], headers, b"", is_secure=False)
        reply = self.server.dashboard.refuse(request)
        length = headers.get("content-length", "0")
        is_too_long = not length.isdecimal() or int(length) > BODY_BYTES_MAX or "transfer-encoding" in headers
        if reply is not None or is_too_long:
            self.close_connection = True  # the body was not read
            self._send(reply or Reply(413, {}, b""))
            return
        request = request._replace(body=self.rfile.read(int(length)))
        self._send(self._wait(self._answer(request)))

    async def _answer(self, request: DashboardRequest) -> Reply:
        server = self.server
        return await server.dashboard.answer(request, server.calls, may_change=True, session=server.session)

    def _wait[Value](self, work: Coroutine[Any, Any, Value]) -> Value:
        return asyncio.run_coroutine_threadsafe(work, self.server.loop).result()

    def _send(self, reply: Reply) -> None:
        self.send_response(reply.status)
        for name, value in reply.headers.items():
            self.send_header(name, value)
        if isinstance(reply.body, bytes):
            self.send_header("content-length", str(len(reply.body)))
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(reply.body)
            return
        self.send_header("transfer-encoding", "chunked")
        self.end_headers()
        try:
            self._send_pieces(reply.body)
        finally:
            self._wait(reply.body.aclose())

    def _send_pieces(self, pieces: AsyncGenerator[bytes]) -> None:
        """Send pieces as they come, until there are no more or the browser is gone."""
        try:
            while (piece := self._wait(_next(pieces, self.connection))) is not None:
                if piece:
                    self.wfile.write(b"%x\r\n%b\r\n" % (len(piece), piece))
            self.wfile.write(b"0\r\n\r\n")
        except ConnectionError:
            self.close_connection = True


async def _next(pieces: AsyncGenerator[bytes], connection: socket.socket) -> bytes | None:
    """Return the next piece, or None after the last. Raise ConnectionError if the browser has closed the connection."""
    coming = asyncio.ensure_future(_read(pieces))
    while not (await asyncio.wait({coming}, timeout=LOOK_SECONDS))[0]:
        if _is_gone(connection):
            coming.cancel()
            await asyncio.wait({coming})
            raise ConnectionError
    return coming.result()


async def _read(pieces: AsyncGenerator[bytes]) -> bytes | None:
    return await anext(pieces, None)


def _is_gone(connection: socket.socket) -> bool:
    """Return whether the other side has closed the connection: then it is readable, and there is nothing to read."""
    readable, _, _ = select.select([connection], [], [], 0)
    return bool(readable) and not connection.recv(1, socket.MSG_PEEK)
