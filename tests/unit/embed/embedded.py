"""A member in the test's event loop, and gRPC calls to it."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from etcdkit.base.log import silent_logger
from etcdkit.embed.etcd import Etcd
from etcdkit.pb.rpc_pb2 import PutRequest, PutResponse
from etcdkit.transport.grpc.channel import Channel
from tests.support.patience import PATIENCE_SECONDS
from tests.support.server.running_server import make_config

PUT, RANGE = b"/etcdserverpb.KV/Put", b"/etcdserverpb.KV/Range"


def config_in(directory: Path, **settings: Any) -> Any:
    """Port 0: the kernel chooses."""
    return make_config(
        directory,
        **{
            "listen_client_urls": ("http://127.0.0.1:0",),
            "advertise_client_urls": ("http://127.0.0.1:1",),
            "listen_peer_urls": ("http://127.0.0.1:0",),
            **settings,
        },
    )


@asynccontextmanager
async def running(directory: Path, **settings: Any) -> AsyncIterator[Etcd]:
    etcd = Etcd(config_in(directory, **settings), silent_logger())
    await etcd.start()
    try:
        yield etcd
    finally:
        await etcd.stop()


@asynccontextmanager
async def channel_to(endpoint: str) -> AsyncIterator[Channel]:
    channel = Channel(endpoint, connect_timeout=PATIENCE_SECONDS)
    try:
        yield channel
    finally:
        channel.close()


async def put(channel: Channel, key: bytes) -> PutResponse:
    request = PutRequest(key=key, value=b"v")
    return PutResponse.FromString(await channel.unary(PUT, request.SerializeToString(), PATIENCE_SECONDS))
