"""The v2 API of a real server, asked without a socket.

async with open_v2(tmp_path) as v2:
    reply = await v2.ask("PUT", "/v2/keys/a", b"value=x")
"""

import asyncio
import json
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from etcdkit.api.ops.app import application
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.v2.leader_since import LeaderSince
from etcdkit.embed.v2_api import build_v2_api
from etcdkit.server.server import Server
from tests.support.server.running_server import config_of, running_server
from tests.unit.api.gateway.asgi import FakeClient

FORM = {"content-type": "application/x-www-form-urlencoded"}
JSON = {"content-type": "application/json"}


class V2Api:
    def __init__(self, server: Server) -> None:
        self.server = server
        self.common_name: str | None = None  # of the client's certificate
        self._app = application(
            build_v2_api(server, config_of(server), LeaderSince(server.raft), Traffic(time.monotonic)).routes
        )

    def begin(
        self, method: str, target: str, body: bytes = b"", headers: dict[str, str] | None = None
    ) -> tuple[FakeClient, asyncio.Future[None]]:
        """Send a request; the future is done when it is answered to the end."""
        path, _, query = target.partition("?")
        client = FakeClient(unquote(path), body, method=method, headers=FORM if headers is None else headers)
        client.end_body()
        client.scope |= {"raw_path": path.encode(), "query_string": query.encode()}
        client.scope["state"] = {"common_name": self.common_name}
        return client, asyncio.ensure_future(self._app(client.scope, client.receive, client.send))

    async def ask(
        self, method: str, target: str, body: bytes = b"", headers: dict[str, str] | None = None
    ) -> FakeClient:
        client, answering = self.begin(method, target, body, headers)
        await answering
        return client


@asynccontextmanager
async def open_v2(directory: Path, **settings: Any) -> AsyncIterator[V2Api]:
    async with running_server(directory, **settings) as (server, _):
        yield V2Api(server)


def events_of(client: FakeClient) -> list[Any]:
    """Return the JSON values that were sent so far."""
    return [json.loads(line) for line in client.body.splitlines()]
