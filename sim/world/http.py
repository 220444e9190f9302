"""HTTP requests between simulated members: the shipped endpoints of the peer port, without sockets.

A request travels over the virtual network, and the other member's application (embed.peer_api) answers it in its own
process. A partition swallows request or answer, and then the request ends with its timeout.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from typing import Any
from urllib.parse import urlsplit

from etcdkit.transport.http1.fetch import HttpAnswer
from sim.world.clock import ProcessLoop, Schedule

type Application = Callable[[Any, Any, Any], Awaitable[None]]


class HttpNetwork:
    """`find` returns the member at a host: its id, and its loop and application, unless it is down."""

    def __init__(
        self,
        schedule: Schedule,
        rng: random.Random,
        *,
        delay_seconds: float,
        is_cut: Callable[[int, int], bool],
        find: Callable[[str], tuple[int, tuple[ProcessLoop, Application] | None]],
        missing_paths: tuple[str, ...] = (),
    ) -> None:
        self._missing_paths = missing_paths
        self._schedule = schedule
        self._rng = rng
        self._delay_seconds = delay_seconds
        self._is_cut = is_cut
        self._find = find

    async def fetch(
        self,
        sender: int,
        loop: ProcessLoop,
        url: str,
        *,
        method: str = "GET",
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
        timeout_seconds: float,
        dial_seconds: float | None = None,  # unused: there are no connections here
        body_bytes_max: int,
    ) -> HttpAnswer:
        """Return the answer of the member at `url`. Raise OSError."""
        parts = urlsplit(url)
        host, fields = parts.hostname or "", headers or {}
        answer: asyncio.Future[HttpAnswer] = loop.create_future()

        def arrive() -> None:
            to, found = self._find(host)
            if self._is_cut(sender, to):
                return
            if found is None:
                loop.enter(fail)
                return
            if parts.path in self._missing_paths:
                respond(HttpAnswer(404, {}, b"404 page not found\n"))
                return
            there, application = found
            there.enter(lambda: there.create_task(self._serve(application, parts.path, method, body, fields, respond)))

        def respond(result: HttpAnswer) -> None:
            if not self._is_cut(self._find(host)[0], sender):
                self._later(lambda: loop.enter(finish, result))

        def finish(result: HttpAnswer) -> None:
            if not answer.done():
                answer.set_result(result)

        def fail() -> None:
            if not answer.done():
                answer.set_exception(ConnectionRefusedError(111, f"connection refused: {host}"))

        self._later(arrive)
        async with asyncio.timeout(timeout_seconds):
            return await answer

    def _later(self, callback: Callable[[], None]) -> None:
        self._schedule.call_later(self._delay_seconds * (0.5 + self._rng.random()), callback)

    async def _serve(
        self,
        application: Application,
        path: str,
        method: str,
        body: bytes,
        headers: Mapping[str, str],
        respond: Callable[[HttpAnswer], None],
    ) -> None:
        """Run the application for one request, as transport.http1.server does."""
        scope = {
            "type": "http",
            "method": method,
            "path": path,
            "raw_path": path.encode(),
            "query_string": b"",
            "root_path": "",
            "scheme": "http",
            "http_version": "1.1",
            "headers": [(name.lower().encode(), value.encode()) for name, value in headers.items()],
        }
        status, received, chunks = 0, {}, []

        async def receive() -> MutableMapping[str, Any]:
            return {"type": "http.request", "body": body, "more_body": False}

        async def send(message: MutableMapping[str, Any]) -> None:
            nonlocal status, received
            if message["type"] == "http.response.start":
                status = message["status"]
                received = {name.decode(): value.decode() for name, value in message["headers"]}
            else:
                chunks.append(message.get("body", b""))

        await application(scope, receive, send)
        respond(HttpAnswer(status, received, b"".join(chunks)))
