"""The TLS client: opens connections to other members and verifies that their certificate matches the host.

    protocol = await TlsClient(credentials, loop=loop).connect("10.0.0.2", 2380, factory)

Allowed names and the list of revoked certificates also apply to the servers it connects to: see `credentials`.
"""

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from etcdkit.transport.dial.aio_handshake import handshake
from etcdkit.transport.dial.chains import read_chains
from etcdkit.transport.dial.context import WRONG_NAME
from etcdkit.transport.dial.reasons import is_from_openssl, logged_reason
from etcdkit.transport.host_names import connect_tcp
from etcdkit.transport.tls.connection import DialedConnection, TlsConnection
from etcdkit.transport.tls.credentials import Credentials, TlsFilesError
from etcdkit.transport.tls.open_connections import OpenConnections

# Opens a connection for the protocol that the given factory makes.
type _Dial = Callable[[Callable[[], TlsConnection]], Awaitable[object]]


class HandshakeFailed(ConnectionError):
    """The server's certificate is not accepted, or the server refused us. `str()` is for the log."""


class TlsClient:
    """Opens TLS connections; each uses the certificate files as they are at that moment."""

    def __init__(self, credentials: Credentials, *, loop: asyncio.AbstractEventLoop, local_ip: str = "") -> None:
        """With `local_ip`, TCP connections start from that address, also those that `http1.fetch` makes without TLS."""
        self.local_address = (local_ip, 0) if local_ip else None
        self.credentials = credentials
        self.loop = loop
        self._open = OpenConnections(credentials, loop)

    async def connect[ProtocolT: asyncio.Protocol](
        self, host: str, port: int, factory: Callable[[], ProtocolT], *, name: str = ""
    ) -> ProtocolT:
        """Like `open`, over TCP. The certificate must have `name`, or else `host`."""
        return await self.open(name or host, factory, lambda made: connect_tcp(made, host, port, self.local_address))

    async def open[ProtocolT: asyncio.Protocol](
        self, name: str, factory: Callable[[], ProtocolT], dial: _Dial, seconds: float | None = None
    ) -> ProtocolT:
        """Return the protocol that `factory` made, connected to a server with a certificate for `name`. Raise OSError.

        `seconds` limits `dial`. The handshake has a limit of its own, as in etcd.
        """
        connect = partial(self._connect, dial, seconds)
        try:
            context = self.credentials.client_context()
            try:
                return await handshake(connect, factory, context, name)
            except ssl.SSLCertVerificationError as error:
                if error.verify_code != WRONG_NAME:
                    raise
            # Once more, so that the server can log why it is refused.
            return await handshake(connect, factory, context, name, alerts=True)
        except (TlsFilesError, ssl.SSLError) as error:
            raise HandshakeFailed(logged_reason(error)) from None

    async def _connect(
        self, dial: _Dial, seconds: float | None, make: Callable[[], Any], *, ssl: ssl.SSLContext, server_hostname: str
    ) -> None:
        """Like `loop.create_connection`, but with a TlsConnection."""
        connection = DialedConnection(self.loop, make, ssl, server_hostname)
        try:
            async with asyncio.timeout(seconds):
                await dial(lambda: connection)
            error = await connection.outcome
        except BaseException:
            connection.abort()
            raise
        if error is not None:
            raise error if is_from_openssl(error) else HandshakeFailed(logged_reason(error))
        revoked, tls = self.credentials.revoked, connection.get_extra_info("ssl_object")
        if revoked is not None and tls is not None and tls.getpeercert():
            self._open.add(connection, partial(revoked.check_server, read_chains(tls)[0]))
