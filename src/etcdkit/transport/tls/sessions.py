"""The server's SSL context, which keeps the rules about certificates true for resumed sessions.

When a client resumes a session, OpenSSL verifies nothing and knows only the client's own certificate, not its chain.
A session resumes only in the context that made it; with another one the client does a full handshake, without an error.

    rule                        for a resumed session
    a trusted CA                a changed CA file leads to a new context
    not expired                 a context is replaced when the first certificate that it has verified expires
    not revoked                 checked again, with the serial numbers that the context remembers of the full handshake
    allowed name, address       checked again, with the client's certificate

A handshake that our checks refuse has a valid session, too: OpenSSL issues the ticket before they run.
"""

from __future__ import annotations

import hashlib
import math
import ssl
import time
from typing import Final

from etcdkit.transport.tls.chains import chain_expiry, sent_chain
from etcdkit.transport.tls.connection import TlsRefused

# Different client certificates that one context remembers, in about 3 MB. Then it is replaced.
CERTIFICATES_MAX: Final = 10_000


class ServerSide(ssl.SSLObject):
    """A handshake on the server side, with the host name that the client asked for (SNI): Python does not keep it."""

    server_name = ""


class ServerContext(ssl.SSLContext):
    """See the top of the file."""

    sslobject_class = ServerSide

    def __init__(self, protocol: int) -> None:
        self.sni_callback = _keep_server_name
        self._serials: dict[bytes, list[int]] = {}  # By the hash of the client's certificate.
        self._expires_at = math.inf

    @property
    def is_spent(self) -> bool:
        """Whether its sessions must not be resumed any more."""
        return time.time() >= self._expires_at or len(self._serials) >= CERTIFICATES_MAX

    def note_handshake(self, tls: ssl.SSLObject) -> list[int]:
        """Remember a finished handshake; return the serial numbers of the client's chain. Raise TlsRefused."""
        certificate = tls.getpeercert(binary_form=True)
        if certificate is None:
            return []
        key = hashlib.sha256(certificate).digest()
        if not tls.session_reused:
            self._expires_at = min(self._expires_at, chain_expiry(tls))
            self._serials[key] = [each.serial for each in sent_chain(tls)]
        elif key not in self._serials:
            raise TlsRefused("tls: the resumed session has no verified certificate chain")
        return self._serials[key]


def _keep_server_name(tls: ssl.SSLObject, name: str | None, _: ssl.SSLContext) -> None:
    if isinstance(tls, ServerSide):
        tls.server_name = name or ""
