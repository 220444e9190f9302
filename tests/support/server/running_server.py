"""A running server in a folder of the test, with all its services. It is started and stopped as in `embed.etcd`.

Nothing listens: the tests call the services directly.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from etcdkit.base.log import silent_logger
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.embed.grpc_methods import GrpcApi
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.open_server import open_server
from etcdkit.embed.services import Services
from etcdkit.embed.settings.config import Config
from etcdkit.embed.tls import MemberTls
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.server import Server
from etcdkit.server.upgrade.steps import upgrade
from tests.support.event_loop import until

PEER_URL = "http://127.0.0.1:23480"


def make_config(directory: Path, **settings: Any) -> Config:
    return Config(
        **{
            "data_dir": str(directory / "data"),
            "initial_advertise_peer_urls": (PEER_URL,),
            "initial_cluster": f"default={PEER_URL}",
            **settings,
        }
    )


def open_alone(config: Config, tls: MemberTls | None = None) -> Server:
    """Open the files without a start's questions and repairs. A new member is the only one of its cluster."""
    log, loop, data_dir = silent_logger(), asyncio.get_running_loop(), DataDir(config.data_path, config.wal_path)
    identity = Identity(
        name=config.name,
        initial_advertise_peer_urls=config.initial_advertise_peer_urls,
        initial_cluster_token=config.initial_cluster_token,
    )
    upgrade(data_dir, log)
    tls = tls or MemberTls(config, log, loop)
    return open_server(config, log, loop, plan_start(data_dir), identity, tls, StartProgress())


def config_of(server: Server) -> Config:
    """Return the whole configuration of a server that was opened here."""
    assert isinstance(server.settings, Config)
    return server.settings


@asynccontextmanager
async def running_server(directory: Path, **settings: Any) -> AsyncIterator[tuple[Server, GrpcApi]]:
    """Run a server and give its v3 API. The keyword arguments are those of `running_services`."""
    async with running_services(directory, **settings) as (server, services):
        yield server, services._api


@asynccontextmanager
async def running_services(
    directory: Path, *, elect: bool = True, adapt: Callable[[ApiListener], ApiListener] | None = None, **settings: Any
) -> AsyncIterator[tuple[Server, Services]]:
    """Open and start a server, and stop it at the end. With `elect`, it leads its cluster of one member.

    `adapt` may replace functions of the listener before the server gets it.
    """
    loop = asyncio.get_running_loop()
    config = make_config(directory, **settings)
    log = silent_logger()
    tls = MemberTls(config, log, loop)
    server = open_alone(config, tls)
    services = Services(server, config, tls, loop)
    listeners = Listeners(config, log, loop)
    listeners.connect(services.muxes)
    try:
        await server.start(services.listener if adapt is None else adapt(services.listener))
        if elect:
            server.be_elected_soon()
            await until(lambda: server.raft.is_leader and server.raft_loop.is_quiet)
        yield server, services
    finally:
        listeners.close()
        await server.refuse_requests()
        services.close_gracefully()
        await server.stop()
        services.abort()
        server.close()
