"""The TLS server side of a listener: limits the handshakes and checks the clients' certificates.

    tls = TlsServer(credentials, limiter, loop=loop, log=log, checks_addresses=True, endpoint="peer")
    tls.connection(mux.protocol)        a protocol for a connection that was just accepted

Checks, in etcd's order

    handshake                  a certificate from a trusted CA, if one is required; again while a client is connected
    allowed name               --peer-cert-allowed-cn, or -hostname
    addresses of peers         the certificate's addresses and names against the remote address
    revocation                 serial numbers against the CRL; again while the connection is open

OpenSSL finishes the handshake before the last three checks can run. So a client that they refuse sees its connection
end; etcd's clients see a TLS alert if the name is not allowed. For resumed sessions see `sessions`.

Upstream: client/pkg/transport, listener_tls.go and listener.go.
"""

import asyncio
import logging
import re
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final

from etcdkit.base.log import log_debug, log_warn
from etcdkit.transport.dial.names import alternative_names
from etcdkit.transport.dial.reasons import logged_reason
from etcdkit.transport.tls.addresses import check_address
from etcdkit.transport.tls.connection import TlsConnection
from etcdkit.transport.tls.credentials import Credentials
from etcdkit.transport.tls.handshake_limiter import HandshakeLimiter
from etcdkit.transport.tls.open_connections import Check, OpenConnections

# The extension `server_name` in a ClientHello: its type, three nested lengths, and a name. It is only for the log.
# Python's callback for it fails the handshake if the name is not ASCII.
_SERVER_NAME: Final = re.compile(rb"(?=\0\0\0(.)\0(.)\0\0(.)(.{1,250}))", re.DOTALL)
HELLO_BYTES_MAX: Final = 4096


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
        self.credentials = credentials
        self.limiter = limiter
        self.loop = loop
        self.log = log
        self.refusal_text = f"rejected connection on {endpoint} endpoint"
        self.checks_addresses = checks_addresses and not credentials.settings.skip_client_san_verification
        self.unfinished: set[_Accepted] = set()  # Connections whose handshake has not ended.
        self.open = OpenConnections(credentials, loop)
        self.reviews_authorities = endpoint == "client"

    def connection(self, make_app: Callable[[], asyncio.Protocol]) -> TlsConnection:
        """Return the protocol of a connection that was just accepted."""
        return _Accepted(self, make_app)

    def close(self) -> None:
        """Close the connections whose handshake has not ended."""
        for accepted in sorted(self.unfinished, key=id):
            accepted.abort()


class _Accepted(TlsConnection):
    def __init__(self, server: TlsServer, make_app: Callable[[], asyncio.Protocol]) -> None:
        super().__init__(server.loop, make_app)
        self._server = server
        self._server_name = ""
        server.unfinished.add(self)

    def _begin(self, first_bytes: bytes) -> None:
        for whole, entries, length, rest in _SERVER_NAME.findall(first_bytes, 0, HELLO_BYTES_MAX):
            if whole[0] == entries[0] + 2 == length[0] + 5:
                self._server_name = str(rest[: length[0]], errors="replace")
                break
        try:
            context = self._server.credentials.server_context()
        except Exception as error:
            self._give_up(error)
            return
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        if self._server.limiter.enter(self):
            self._shake()
        else:
            self._stop_timer()
            self._raw.pause_reading()

    def _check(self) -> partial[None] | None:
        tls: Any = self._tls
        credentials, chain, certificate = self._server.credentials, tls.context.note_handshake(tls), tls.getpeercert()
        credentials.check_allowed_name(certificate or {})
        later = None
        if self._server.checks_addresses and certificate:
            later = check_address(certificate, str((self.get_extra_info("peername") or ("",))[0]))
        revoked = credentials.revoked
        check: Check | None = None
        if revoked is not None and certificate:
            revoked.refresh()
            revoked.check_client(chain.sent)
            check = partial(revoked.check_client, chain.sent)
        self._server.open.add(self, check, chain.verified if self._server.reviews_authorities else frozenset())
        return later

    def _ended(self, error: BaseException | None) -> None:
        server = self._server
        server.unfinished.discard(self)
        server.limiter.leave(self)
        if error is None:
            return
        server.credentials.note_refusal(error, self._tls)
        fields: dict[str, object] = {}
        with suppress(ValueError):  # the handshake has not ended
            if certificate := self._tls and self._tls.getpeercert():
                names = alternative_names(certificate)
                fields = {"ip_addresses": names.addresses, "dns_names": names.dns}
        where = self.remote_address
        reason = logged_reason(error)
        # Port scanners and health checks that connect and close at once must not fill the log.
        log = log_debug if reason == "EOF" else log_warn
        log(server.log, server.refusal_text, remote_addr=where, server_name=self._server_name, **fields, error=reason)
