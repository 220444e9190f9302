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

import hashlib
import math
import ssl
import time
from collections.abc import Iterable
from typing import Final, NamedTuple

from etcdkit.base.certificates.x509 import CLIENT_AUTH, X509Fields
from etcdkit.transport.dial.chains import check_chain, read_chains
from etcdkit.transport.dial.standard_context import StandardContext
from etcdkit.transport.tls.errors import TlsRefused
from etcdkit.transport.tls.revocation import CertificateId, identify

# Different client certificates that one context remembers, in about 10 MB. Then it is replaced.
CERTIFICATES_MAX: Final = 10_000


class ClientChain(NamedTuple):
    """What later checks need of a client's certificates."""

    sent: list[CertificateId]
    verified: frozenset[bytes]  # See `digest_owners`.


def digest_owners(certificates: Iterable[X509Fields]) -> frozenset[bytes]:
    """Return a digest of each subject with its key. A CA that is renewed keeps both."""
    return frozenset(hashlib.sha256(each.subject + each.public_key).digest() for each in certificates)


class ServerContext(StandardContext):
    """See the top of the file."""

    def __init__(self, protocol: int) -> None:
        self._chains: dict[bytes, ClientChain] = {}  # By the hash of the client's certificate.
        self._expires_at = math.inf

    @property
    def is_spent(self) -> bool:
        """Whether its sessions must not be resumed any more."""
        return time.time() >= self._expires_at or len(self._chains) >= CERTIFICATES_MAX

    def note_handshake(self, tls: ssl.SSLObject) -> ClientChain:
        """Remember a finished handshake; return the client's chain. Raise an SSLError."""
        certificate = tls.getpeercert(binary_form=True)
        if certificate is None:
            return ClientChain([], frozenset())
        key = hashlib.sha256(certificate).digest()
        if not tls.session_reused:
            sent, verified = read_chains(tls)
            check_chain(verified, CLIENT_AUTH)
            self._expires_at = min(self._expires_at, *(each.expiry for each in verified))
            self._chains[key] = ClientChain(identify(sent), digest_owners(verified))
        elif key not in self._chains:
            raise TlsRefused("tls: the resumed session has no verified certificate chain")
        return self._chains[key]
