"""The TLS client: opens connections to other members and verifies that their certificate matches the host.

    protocol = await TlsClient(credentials, loop=loop).connect("10.0.0.2", 2380, factory)

Allowed names and the list of revoked certificates also apply to the servers it connects to: see `credentials`.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TypeVar, cast

from etcdkit.base.socket_name import certificate_name
from etcdkit.transport.host_names import connect_tcp
from etcdkit.transport.tls.connection import TlsConnection
from etcdkit.transport.tls.credentials import Credentials
from etcdkit.transport.tls.reasons import handshake_reason

ProtocolT = TypeVar("ProtocolT", bound=asyncio.Protocol)

# Opens a connection for the protocol that the given factory makes.
_Dial = Callable[[Callable[[], TlsConnection]], Awaitable[object]]


class HandshakeFailed(ConnectionError):
    """The server's certificate is not accepted, or the server refused us. `str()` is for the log."""


class TlsClient:
    """Opens TLS connections; each uses the certificate files as they are at that moment."""

    def __init__(self, credentials: Credentials, *, loop: asyncio.AbstractEventLoop, local_ip: str = "") -> None:
        """With `local_ip`, TCP connections start from that address, also those that `peer_http` makes without TLS."""
        self.local_address = (local_ip, 0) if local_ip else None
        self.credentials = credentials
        self.loop = loop

    async def connect(
        self, host: str, port: int, factory: Callable[[], ProtocolT], *, dial_seconds: float | None = None
    ) -> ProtocolT:
        """Return the protocol that `factory` made, connected. Raise OSError.

        `dial_seconds` limits the time until TCP is connected. The handshake has a limit of its own, as in etcd.
        """
        dial = partial(connect_tcp, host=host, port=port, local_address=self.local_address)
        return await self._open(host, factory, dial, dial_seconds)

    async def connect_unix(
        self, path: str, factory: Callable[[], ProtocolT], *, dial_seconds: float | None = None
    ) -> ProtocolT:
        """Connect to a unix socket. Its certificate must have the socket's file name, up to a colon."""
        name = certificate_name(path)
        return await self._open(name, factory, lambda made: self.loop.create_unix_connection(made, path), dial_seconds)

    async def _open(self, name: str, factory: Callable[[], ProtocolT], dial: _Dial, seconds: float | None) -> ProtocolT:
        opening = _Opening(self, name, factory)
        connection = TlsConnection(self.loop, opening, is_server=False)
        try:
            async with asyncio.timeout(seconds):
                await dial(lambda: connection)
            return cast(ProtocolT, await opening.opened_app)
        except BaseException:
            opening.opened_app.cancel()
            connection.abort()
            raise


class _Opening:
    """A connection that is being opened, as its TlsConnection sees it. Implements `connection.Party`."""

    def __init__(self, client: TlsClient, host: str, factory: Callable[[], asyncio.Protocol]) -> None:
        self._client = client
        self._host = host
        self._factory = factory
        self.opened_app: asyncio.Future[asyncio.Protocol] = client.loop.create_future()

    def begin(self, connection: TlsConnection, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO) -> ssl.SSLObject:
        context = self._client.credentials.client_context()
        return context.wrap_bio(incoming, outgoing, server_side=False, server_hostname=self._host)

    def may_shake(self, connection: TlsConnection) -> bool:
        return True

    def check(self, connection: TlsConnection) -> Callable[[], None] | None:
        return None  # the context has checked the server

    def opened(self, connection: TlsConnection) -> asyncio.Protocol:
        app = self._factory()
        if self.opened_app.done():  # the caller has cancelled
            connection.abort()
        else:
            self.opened_app.set_result(app)
        return app

    def failed(self, connection: TlsConnection, error: BaseException) -> None:
        if not self.opened_app.done():
            self.opened_app.set_exception(HandshakeFailed(handshake_reason(error)))
