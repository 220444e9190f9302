"""The certificate chains of a finished handshake, and the rules for them that Go has beyond OpenSSL's."""

import re
import ssl
from collections.abc import Iterable, Sequence
from typing import Any, Final

from etcdkit.base.certificates.x509 import ADDRESS, EMAIL, URI, GeneralName, X509Fields, read_der

WRONG_PURPOSE: Final = 26  # OpenSSL's code for a key usage that does not fit.
_URI_HOST: Final = re.compile(rb"[^:/?#]+://(?:[^/?#]*@)?([\w.-]+)(?::\d*)?(?:[/?#]|\Z)")


def read_chains(tls: Any) -> list[list[X509Fields]]:
    """Return all that the other side sent, and the verified chain. A resumed session has none. Raise an SSLError."""
    return [read_chain(tls.get_unverified_chain()), read_chain(tls.get_verified_chain())]


def read_chain(ders: Iterable[bytes]) -> list[X509Fields]:
    """Raise an SSLError if a certificate cannot be read."""
    chain = []
    for der in ders:
        if (fields := read_der(der)) is None:
            raise verify_error("malformed certificate")
        chain.append(fields)
    return chain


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
    for intermediates, ca in enumerate(chain[1:]):
        # OpenSSL does not count an intermediate CA that has the name of its issuer.
        if ca.path_length is not None and intermediates > ca.path_length:
            raise verify_error("too many intermediates for path length constraint")
        names = [name for below in chain[: intermediates + 1] for name in below.names]
        if any(_is_excluded(name, excluded) for excluded in ca.excluded_names for name in names):
            raise verify_error("a root or intermediate certificate is not authorized to sign for this name")


def _is_excluded(name: GeneralName, excluded: GeneralName) -> bool:
    """OpenSSL misses wildcards, final dots, and subdomains in URIs and emails. It checks the rest itself."""
    if name.kind != excluded.kind or name.kind == ADDRESS:
        return False
    host, domain = name.value.lower(), excluded.value.lower()
    if name.kind == EMAIL:
        host = host.rpartition(b"@")[2]
    elif name.kind == URI:
        found = _URI_HOST.match(host)
        if found is None:
            return True
        host = found[1]
    host = host.rstrip(b".")
    if host == b"*." + domain.partition(b".")[2]:
        return True
    return not domain or host == domain or host.endswith(b"." + domain.removeprefix(b"."))
