"""The HTTP endpoints of the peer port, on a running server."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from etcdkit.embed.peer_api import build_peer_api
from etcdkit.pb.rpc_pb2 import LeaseGrantRequest
from etcdkit.server.server import Server
from etcdkit.state.members import Member
from etcdkit.state.request import proposal as kinds
from etcdkit.transport.http1.fetch import HttpAnswer, fetch
from etcdkit.transport.http1.server import HttpServer
from tests.support.event_loop import run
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


def test_leases_hashes_promotions_and_downgrades(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_peer_port(tmp_path) as (server, port):
            await server.service.call(kinds.LEASE_GRANT, LeaseGrantRequest(ID=7, TTL=60))

            renewed = await port.ask("/leases", b"\x08\x07", method="POST")
            assert (renewed.status, renewed.body) == (200, b"\x10\x07\x18\x3c")
            hashed = await port.ask("/members/hashkv", b"{}")
            assert json.loads(hashed.body)["hash"] == server.store.hash_kv(0).hash
            assert (await port.ask("/members/promote/99", method="POST")).status == 404
            assert (await port.ask("/downgrade/enabled")).body == b"false"

    run(scenario())


def test_the_member_list_and_the_versions(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_peer_port(tmp_path) as (server, port):
            server.membership.add_member(Member(id=6, peer_urls=("http://x:1",), is_learner=True), mirror=False)

            members = json.loads((await port.ask("/members")).body)
            assert {"id": 6, "peerURLs": ["http://x:1"], "isLearner": True} in members
            assert json.loads((await port.ask("/version")).body)["etcdcluster"] == "not_decided"
            server.membership.set_version("3.5.0", mirror=False)
            assert json.loads((await port.ask("/version")).body)["etcdcluster"] == "3.5.0"

    run(scenario())
