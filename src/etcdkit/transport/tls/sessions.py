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

from etcdkit.base.certificates.x509 import CLIENT_AUTH
from etcdkit.transport.dial.chains import check_chain, read_chains
from etcdkit.transport.dial.standard_context import StandardContext
from etcdkit.transport.tls.errors import TlsRefused
from etcdkit.transport.tls.revocation import CertificateId, identify

# Different client certificates that one context remembers, in about 5 MB. Then it is replaced.
CERTIFICATES_MAX: Final = 10_000


class ServerContext(StandardContext):
    """See the top of the file."""

    def __init__(self, protocol: int) -> None:
        self._serials: dict[bytes, list[CertificateId]] = {}  # By the hash of the client's certificate.
        self._expires_at = math.inf

    @property
    def is_spent(self) -> bool:
        """Whether its sessions must not be resumed any more."""
        return time.time() >= self._expires_at or len(self._serials) >= CERTIFICATES_MAX

    def note_handshake(self, tls: ssl.SSLObject) -> list[CertificateId]:
        """Remember a finished handshake; return the serial numbers of the client's chain. Raise an SSLError."""
        certificate = tls.getpeercert(binary_form=True)
        if certificate is None:
            return []
        key = hashlib.sha256(certificate).digest()
        if not tls.session_reused:
            sent, verified = read_chains(tls)
            check_chain(verified, CLIENT_AUTH)
            self._expires_at = min(self._expires_at, *(each.expiry for each in verified))
            self._serials[key] = identify(sent)
        elif key not in self._serials:
            raise TlsRefused("tls: the resumed session has no verified certificate chain")
        return self._serials[key]
