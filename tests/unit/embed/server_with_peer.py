"""A running server that talks to a peer. The peer is a real HTTP server, whose answers the test sets."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from starlette.responses import Response

from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.server.server import Server
from etcdkit.state.members import Member
from etcdkit.state.mvcc.hash_kv import KvHash
from etcdkit.state.request import proposal as kinds
from tests.support.server.running_server import running_server
from tests.unit.server.membership.scripted_peer import Peer

PEER_ID = 5


def hash_response(found: KvHash, *, hash_: int | None = None) -> Response:
    """Return the answer of a peer that has the same data, or other data if `hash_` is given."""
    record = {
        "header": {"revision": found.revision},
        "hash": found.hash if hash_ is None else hash_,
        "compact_revision": found.compact_revision,
    }
    return Response(json.dumps(record))


@asynccontextmanager
async def server_with_peer(directory: Path, **settings: Any) -> AsyncIterator[tuple[Server, Peer]]:
    """A server with revisions up to 9, whose membership has a second member."""
    peer = Peer(Response("", 500))
    async with running_server(directory, **settings) as (server, _), peer.serve() as url:
        server.membership.add_member(Member(id=PEER_ID, peer_urls=(url,)), mirror=True)
        for number in range(8):
            await server.service.call(kinds.PUT, PutRequest(key=b"%d" % (number % 3), value=b"v"))
        yield server, peer
