"""A member in the test's event loop, and requests to each of its ports."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.transport.grpc.channel import Channel
from etcdkit.transport.http1.fetch import HttpAnswer, fetch
from etcdkit.transport.mux import Mux
from tests.support.patience import PATIENCE_SECONDS

PORTS: dict[str, Any] = {
    "listen_client_urls": ("http://127.0.0.1:1",),
    "listen_client_http_urls": ("http://127.0.0.1:2",),
    "listen_peer_urls": ("http://127.0.0.1:3",),
    "listen_metrics_urls": ("http://127.0.0.1:4",),
}
RANGE = b"/etcdserverpb.KV/Range"


@asynccontextmanager
async def served(mux: Mux) -> AsyncIterator[str]:
    """Let a mux serve a port; return its address."""
    tcp = await asyncio.get_running_loop().create_server(mux.connection, "127.0.0.1", 0)
    try:
        yield f"127.0.0.1:{tcp.sockets[0].getsockname()[1]}"
    finally:
        tcp.close()
        mux.close()


async def get(address: str, path: str) -> HttpAnswer:
    return await fetch(f"http://{address}{path}", timeout_seconds=PATIENCE_SECONDS)


async def read(address: str) -> bytes:
    channel = Channel(address, connect_timeout=PATIENCE_SECONDS)
    try:
        return await channel.unary(RANGE, RangeRequest(key=b"a").SerializeToString(), PATIENCE_SECONDS)
    finally:
        channel.close()
