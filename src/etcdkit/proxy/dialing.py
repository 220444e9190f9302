"""Connections to members, with the error texts of Go's dialer."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from etcdkit.base.host import socket_options
from etcdkit.transport.dial.reasons import dial_text
from etcdkit.transport.host_names import connect_tcp
from etcdkit.transport.srv import SrvTarget
from etcdkit.transport.tls import Credentials, TlsClient, TlsSettings
from etcdkit.transport.tls.client import HandshakeFailed

# Go's default for connections that it opens: a host that vanished is noticed in about three minutes.
KEEPALIVE_SECONDS: Final = 15


class DialFailed(Exception):
    """The member cannot be reached; `str()` is Go's text."""


async def dial[ProtocolT: asyncio.Protocol](
    target: SrvTarget, factory: Callable[[], ProtocolT], *, seconds_max: float
) -> ProtocolT:
    """Return the protocol that `factory` made, connected over TCP. Raise DialFailed."""
    transport, protocol = await _wait_dial(connect_tcp(factory, target.host, target.port), target, seconds_max)
    sock = transport.get_extra_info("socket")
    socket_options.set_keepalive(sock, KEEPALIVE_SECONDS)
    return protocol


async def probe(target: SrvTarget, *, seconds_max: float) -> None:
    """Open a connection and close it again. Raise DialFailed."""
    await _wait_dial(connect_tcp(_Closing, target.host, target.port), target, seconds_max)


async def _wait_dial[ResultT](attempt: Awaitable[ResultT], target: SrvTarget, seconds_max: float) -> ResultT:
    try:
        async with asyncio.timeout(seconds_max):
            return await attempt
    except HandshakeFailed as error:
        raise DialFailed(f"{target.address}: {error}") from None
    except (OSError, UnicodeError) as error:
        raise DialFailed(dial_text(target.address, error)) from None


class _Closing(asyncio.Protocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()


class CertificateCheck:
    """Checks a member's certificate on a separate connection, which is closed again."""

    def __init__(self, trusted_ca_file: str, log: logging.Logger) -> None:
        """Raise TlsFilesError if the file is missing or invalid."""
        self._credentials = Credentials(TlsSettings(trusted_ca_file=trusted_ca_file), log)
        self._credentials.client_context()

    async def check(self, target: SrvTarget, server_name: str, *, seconds_max: float) -> None:
        """Raise DialFailed unless the server has a trusted certificate for `server_name`."""
        client = TlsClient(self._credentials, loop=asyncio.get_running_loop())
        await _wait_dial(client.connect(target.host, target.port, _Closing, name=server_name), target, seconds_max)
