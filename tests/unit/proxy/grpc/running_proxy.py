"""A gRPC proxy in the test's event loop."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from etcdkit.base.log import silent_logger
from etcdkit.proxy.discovery import SrvSettings
from etcdkit.proxy.grpc.run import GrpcProxySettings, run_grpc_proxy
from etcdkit.transport.grpc.server import ServerLimits
from etcdkit.transport.tls import TlsSettings
from tests.support.harness import free_port
from tests.unit.proxy.grpc.scripted_member import LIMITS


def make_settings(**changed: Any) -> GrpcProxySettings:
    settings: dict[str, Any] = {
        "listen_address": f"127.0.0.1:{free_port()}",
        "metrics_address": "",
        "has_pprof": False,
        "endpoints": ["127.0.0.1:1"],
        "srv": SrvSettings(),
        "sync_seconds": 0.0,
        "member_tls": TlsSettings(),
        "member_limits": LIMITS,
        "client_tls": TlsSettings(),
        "self_signed": None,
        "client_limits": ServerLimits(),
        "namespace": "",
        "advertise_address": "",
        "resolver_prefix": "",
        "resolver_ttl_seconds": 0,
    }
    return GrpcProxySettings(**{**settings, **changed})


@asynccontextmanager
async def running(settings: GrpcProxySettings) -> AsyncIterator[None]:
    proxy = asyncio.create_task(run_grpc_proxy(settings, silent_logger()))
    try:
        yield
    finally:
        proxy.cancel()
        await asyncio.gather(proxy, return_exceptions=True)
