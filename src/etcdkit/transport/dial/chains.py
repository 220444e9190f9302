"""The certificate chains of a finished handshake, and the rules for them that Go has beyond OpenSSL's."""

from __future__ import annotations

import ssl
from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Any

from etcdkit.base.x509 import X509Fields, read_certificates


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
    """Raise an SSLError if Go refuses a chain that OpenSSL has verified. Upstream: x509's Certificate.Verify."""
    if not chain or any(each.serial < 0 for each in chain):
        raise verify_error("malformed certificate")
    if not all(each.allows(usage) for each in chain):
        raise verify_error("certificate specifies an incompatible key usage")
    for child, parent in pairwise(chain):
        if child.issuer != parent.subject or not parent.may_sign:
            raise verify_error("invalid signature: parent certificate cannot sign this kind of certificate")
        if not (child.has_common_signature and parent.has_common_key):
            raise verify_error("cannot verify signature: algorithm unimplemented")
