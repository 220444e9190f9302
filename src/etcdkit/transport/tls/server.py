"""The TLS server side of a listener: limits the handshakes and checks the clients' certificates.

    tls = TlsServer(credentials, limiter, loop=loop, log=log, checks_addresses=True, endpoint="peer")
    tls.connection(mux.protocol)        a protocol for a connection that was just accepted

Checks, in etcd's order

    handshake                  a certificate from a trusted CA, if one is required
    allowed name               --peer-cert-allowed-cn, or -hostname
    addresses of peers         the certificate's addresses and names against the remote address
    revocation                 serial numbers against the CRL

OpenSSL finishes the handshake before the last three checks can run. So a client that they refuse sees its connection
end; etcd's clients see a TLS alert if the name is not allowed. For resumed sessions see `sessions`.

Upstream: client/pkg/transport, listener_tls.go and listener.go.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections.abc import Callable
from typing import Any

from etcdkit.base.log import log_debug, log_warn
from etcdkit.transport.tls.addresses import check_address
from etcdkit.transport.tls.allowed_names import check_allowed_name
from etcdkit.transport.tls.connection import TlsConnection
from etcdkit.transport.tls.credentials import Credentials
from etcdkit.transport.tls.handshake_limiter import HandshakeLimiter
from etcdkit.transport.tls.names import alternative_names
from etcdkit.transport.tls.reasons import handshake_reason
from etcdkit.transport.tls.sessions import ServerContext


class TlsServer:
    """Creates the TLS connections of one listener."""

    def __init__(
        self,
        credentials: Credentials,
        limiter: HandshakeLimiter,
        *,
        loop: asyncio.AbstractEventLoop,
        log: logging.Logger,
        checks_addresses: bool,
        endpoint: str = "client",
    ) -> None:
        """`endpoint` is the log's name for the listening side: "client" or "peer"."""
        self._credentials = credentials
        self._limiter = limiter
        self._loop = loop
        self._log = log
        self._refusal_text = f"rejected connection on {endpoint} endpoint"
        self._checks_addresses = checks_addresses and not credentials.settings.skip_client_san_verification
        self.unfinished: set[_Accepted] = set()  # Connections whose handshake has not ended.

    def connection(self, make_app: Callable[[], asyncio.Protocol]) -> TlsConnection:
        """Return the protocol of a connection that was just accepted."""
        accepted = _Accepted(self, make_app)
        accepted.connection = TlsConnection(self._loop, accepted, is_server=True)
        return accepted.connection

    def close(self) -> None:
        """Close the connections whose handshake has not ended."""
        for accepted in sorted(self.unfinished, key=id):
            accepted.drop()

    # -- used by _Accepted

    def context(self) -> ssl.SSLContext:
        return self._credentials.server_context()

    def may_shake(self, connection: TlsConnection) -> bool:
        return self._limiter.enter(connection)

    def leave(self, connection: TlsConnection) -> None:
        self._limiter.leave(connection)

    def check(self, connection: TlsConnection) -> Callable[[], None] | None:
        tls = connection.get_extra_info("ssl_object")
        certificate: dict[str, Any] = tls.getpeercert() or {}
        assert isinstance(tls.context, ServerContext)
        serials = tls.context.note_handshake(tls)
        check_allowed_name(self._credentials.settings, certificate)
        later: Callable[[], None] | None = None
        if self._checks_addresses and certificate:
            address = (connection.get_extra_info("peername") or ("",))[0]
            later = check_address(certificate, str(address))
        if self._credentials.revoked is not None and certificate:
            self._credentials.revoked.check(serials)
        return later

    def log_refusal(self, connection: TlsConnection, error: BaseException) -> None:
        tls = connection.get_extra_info("ssl_object")
        fields: dict[str, object] = {}
        certificate = _certificate_of(tls)
        if certificate:
            names = alternative_names(certificate)
            fields = {"ip_addresses": names.addresses, "dns_names": names.dns}
        peer = connection.get_extra_info("peername")
        where = f"{peer[0].removeprefix('::ffff:')}:{peer[1]}" if isinstance(peer, tuple) else ""
        name = getattr(tls, "server_name", "")
        reason = handshake_reason(error)
        # Port scanners and health checks that connect and close at once must not fill the log.
        log = log_debug if reason == "EOF" else log_warn
        log(self._log, self._refusal_text, remote_addr=where, server_name=name, **fields, error=reason)


def _certificate_of(tls: ssl.SSLObject | None) -> dict[str, Any]:
    try:
        found: Any = tls.getpeercert() if tls is not None else None
    except ValueError:  # the handshake has not ended
        return {}
    return found or {}


class _Accepted:
    """A connection of a server, as its TlsConnection sees it. Implements `connection.Party`."""

    def __init__(self, server: TlsServer, make_app: Callable[[], asyncio.Protocol]) -> None:
        self._server = server
        self._make_app = make_app
        self.connection: TlsConnection | None = None
        server.unfinished.add(self)

    def begin(self, connection: TlsConnection, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO) -> ssl.SSLObject:
        return self._server.context().wrap_bio(incoming, outgoing, server_side=True)

    def may_shake(self, connection: TlsConnection) -> bool:
        return self._server.may_shake(connection)

    def check(self, connection: TlsConnection) -> Callable[[], None] | None:
        return self._server.check(connection)

    def opened(self, connection: TlsConnection) -> asyncio.Protocol:
        self._leave(connection)
        return self._make_app()

    def failed(self, connection: TlsConnection, error: BaseException) -> None:
        self._leave(connection)
        self._server.log_refusal(connection, error)

    def drop(self) -> None:
        if self.connection is not None:
            self.connection.abort()

    def _leave(self, connection: TlsConnection) -> None:
        self._server.unfinished.discard(self)
        self._server.leave(connection)
        # Break the reference cycle, so that the memory of a handshake is freed at once and not by the garbage
        # collector.
        self.connection = None
