"""The certificate chains of a finished handshake, and the rules for them that Go has beyond OpenSSL's."""

from __future__ import annotations

import ssl
from collections.abc import Iterable, Sequence
from typing import Any, Final

from etcdkit.base.x509 import X509Fields, read_certificates

WRONG_PURPOSE: Final = 26  # OpenSSL's code for a key usage that does not fit.


def read_chains(tls: Any) -> list[list[X509Fields]]:
    """Return all that the other side sent, and the verified chain. A resumed session has none. Raise an SSLError."""
    # The public methods exist only since Python 3.13.
    chains = tls._sslobj.get_unverified_chain(), tls._sslobj.get_verified_chain()
    return [read_chain(each.public_bytes().encode() for each in chain or ()) for chain in chains]


def read_chain(pems: Iterable[bytes]) -> list[X509Fields]:
    """Raise an SSLError if a certificate cannot be read."""
    found = [read_certificates(pem) for pem in pems]
    if not all(found):
        raise verify_error("malformed certificate")
    return [each[0] for each in found]


def verify_error(message: str, code: int = 1) -> ssl.SSLCertVerificationError:
    """Return the error that `ssl` raises for a refused certificate."""
    error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, f"certificate verify failed: {message}")
    vars(error).update(library="SSL", reason="CERTIFICATE_VERIFY_FAILED", verify_code=code, verify_message=message)
    return error


def check_chain(chain: Sequence[X509Fields], usage: bytes) -> None:
    """Raise an SSLError if a chain that OpenSSL has verified gives more access than in Go. Upstream: x509's Verify.

    Algorithms and encodings that only OpenSSL has give no more access, and running clusters rely on them.
    """
    if not chain:
        raise verify_error("malformed certificate")
    if not all(each.allows(usage) for each in chain):
        raise verify_error("certificate specifies an incompatible key usage", WRONG_PURPOSE)
    # OpenSSL does not see that `*.etcd` covers an excluded `a.etcd`.
    if any(b"*." + name.partition(b".")[2] in chain[0].dns_names for ca in chain[1:] for name in ca.excluded_names):
        raise verify_error("a root or intermediate certificate is not authorized to sign for this name")
