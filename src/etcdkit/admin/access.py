"""How an operation reaches its cluster, and where it reports its progress."""

# Offline commands need only the log.
__lazy_modules__ = [
    "etcdkit.client.options",
    "etcdkit.client.rpc.aio",
    "etcdkit.client.rpc.client",
    "etcdkit.client.sync.client",
    "ssl",
]

import logging
import ssl
from collections.abc import Mapping
from dataclasses import replace
from typing import Final, Protocol, runtime_checkable

from etcdkit.client.options import TIMEOUT_SECONDS_DEFAULT
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.sync.client import Client

# The key of reads whose only purpose is that the member has caught up with the leader.
HEALTH_KEY: Final = b"health"


@runtime_checkable
class ClusterAccess(Protocol):
    """Makes connections to chosen members. The session of etcdctl is one; its methods may raise AdminError."""

    @property
    def endpoints(self) -> list[str]: ...
    @property
    def dial_seconds(self) -> float: ...
    @property
    def command_seconds(self) -> float: ...
    def new_client(self, endpoints: list[str]) -> RpcClient: ...
    def make_async_client(self, endpoints: list[str], *, is_quiet: bool) -> AsyncRpcClient: ...
    def ssl_context(self) -> ssl.SSLContext | None: ...


class ClientAccess:
    """The same with the settings of a `Client`. Requests always have a time limit: a member may hang."""

    def __init__(self, client: Client) -> None:
        self.endpoints = list(client.options.endpoints)
        self.dial_seconds = self.command_seconds = client.options.timeout or TIMEOUT_SECONDS_DEFAULT
        self._options = replace(client.options, timeout=self.command_seconds)

    def new_client(self, endpoints: list[str]) -> RpcClient:
        return self._options.connect(RpcClient, tuple(endpoints))

    def make_async_client(self, endpoints: list[str], *, is_quiet: bool) -> AsyncRpcClient:
        return self._options.connect(AsyncRpcClient, tuple(endpoints))

    def ssl_context(self) -> ssl.SSLContext | None:
        return self._options.ssl_context


def renew_access(access: ClusterAccess) -> ClusterAccess:
    """Return the access for a new attempt. One that can find new endpoints has the optional method `renewed`."""
    renewed: ClusterAccess = access.renewed() if hasattr(access, "renewed") else access
    return renewed


def access_of(client: Client | ClusterAccess) -> ClusterAccess:
    return client if isinstance(client, ClusterAccess) else ClientAccess(client)


class AdminLog:
    """Receives the progress of an operation, and passes it to the logger `etcdkit.admin`."""

    def info(self, text: str) -> None:
        logging.getLogger("etcdkit.admin").info("%s", text)

    def advise(self, text: str) -> None:
        """Advice for later steps. Unlike a warning, it is no doubt about the result."""
        self.info(text)

    def warn(self, text: str) -> None:
        logging.getLogger("etcdkit.admin").warning("%s", text)

    def uncertain(self, text: str) -> None:
        """A part of the result that the operator must check."""
        self.warn(f"UNCERTAIN: {text}")

    def error(self, text: str) -> None:
        """A step has failed, and the operation goes on."""
        logging.getLogger("etcdkit.admin").error("%s", text)

    def step(self, message: str, fields: Mapping[str, object]) -> None:
        """A step that etcd's own tools log with this message."""
        logging.getLogger("etcdkit.admin").debug("%s %s", message, fields)

    def rescued(self, report: str) -> None:
        """The report on a data directory that is the source of a restore."""
        self.warn(report)


DEFAULT_LOG: Final = AdminLog()
