"""Connections to a discovery service, with TLS and through a proxy.

    service http  + proxy     the proxy gets the whole URL
    service https + proxy     the proxy gets a CONNECT; TLS with the service runs through this tunnel
    proxy https               also TLS with the proxy

v2 discovery has no flags for certificates: as in etcd, the system's certificate authorities are trusted, or those that
SSL_CERT_FILE names.
"""

from __future__ import annotations

import asyncio
import base64
import logging
import ssl
from http.client import responses
from urllib.parse import SplitResult, unquote

from etcdkit.transport.http1.client import ClientConnection, WholeAnswer
from etcdkit.transport.http1.fetch import PORTS
from etcdkit.transport.http1.message import HttpFailed
from etcdkit.transport.http1.request_head import format_head
from etcdkit.transport.tls import Credentials, TlsSettings


class DiscoveryDialler:
    """Opens connections for `http1.fetch`."""

    def __init__(self, log: logging.Logger) -> None:
        self._credentials = Credentials(TlsSettings(), log)

    async def dial(self, server: SplitResult, target: SplitResult) -> ClientConnection:
        """Connect to `target`; `server` is the proxy to use, or `target` itself. Raise OSError."""
        context = self._context if server.scheme == "https" else None
        loop = asyncio.get_running_loop()
        _, connection = await loop.create_connection(
            ClientConnection, server.hostname or "", port_of(server), ssl=context
        )
        try:
            if server is not target and target.scheme == "https":
                await _tunnel(connection, server, target)
                await connection.start_tls(self._context, target.hostname)
        except BaseException:
            connection.close()
            raise
        return connection

    @property
    def _context(self) -> ssl.SSLContext:
        return self._credentials.client_context()


def port_of(url: SplitResult) -> int:
    return url.port or PORTS[url.scheme]


def proxy_authorization(proxy: SplitResult) -> dict[str, str]:
    """Return the header for the user in the proxy's URL, if there is one."""
    if proxy.username is None:
        return {}
    pair = f"{unquote(proxy.username)}:{unquote(proxy.password or '')}"
    return {"Proxy-Authorization": "Basic " + base64.b64encode(pair.encode()).decode()}


async def _tunnel(connection: ClientConnection, proxy: SplitResult, target: SplitResult) -> None:
    host = f"[{target.hostname}]" if ":" in (target.hostname or "") else target.hostname
    where = f"{host}:{port_of(target)}"
    reader = WholeAnswer()
    connection.ask(format_head("CONNECT", where, {"Host": where, **proxy_authorization(proxy)}.items()), reader)
    try:
        status = (await reader.wait()).status
    except HttpFailed as error:
        raise HttpFailed(f"CONNECT {where}: {error}") from None
    if status != 200:
        raise HttpFailed(f"CONNECT {where}: {responses.get(status, status)}")
