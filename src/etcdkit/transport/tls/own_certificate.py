"""Finds out why a member's own certificate would be refused, by a handshake in memory, and what cures that."""

import ssl
from collections.abc import Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from etcdkit.base.certificates.x509 import SERVER_AUTH, X509Fields, read_certificates
from etcdkit.transport.dial.chains import WRONG_PURPOSE, check_chain, verify_error
from etcdkit.transport.dial.context import WRONG_ISSUER, WRONG_NAME, ClientContext, load_key_pair
from etcdkit.transport.dial.handshake import check_server, configured
from etcdkit.transport.dial.names import is_name_valid, mismatch_text
from etcdkit.transport.dial.standard_context import StandardContext
from etcdkit.transport.tls.files import KeyPair

# OpenSSL's codes.
_EXPIRED, SMALL_KEY = 10, 67
CURES: Final = frozendict(
    {
        WRONG_PURPOSE: "issue it again with keyUsage=digitalSignature and extendedKeyUsage=serverAuth,clientAuth, "
        "from CAs that have no extendedKeyUsage or name both",
        WRONG_NAME: "issue it again with that host in its subjectAltName",
        SMALL_KEY: "issue it again from CAs whose RSA keys have at least 2048 bits",
    }
)


class CertificateFault(NamedTuple):
    code: int
    text: str  # The reason and the cure.
    is_valid_in_go: bool = False


def find_own_fault(
    client: ClientContext, pair: KeyPair, authorities: bytes, hosts: Sequence[str]
) -> CertificateFault | None:
    """Return why `client`, which trusts `authorities`, refuses a server with this pair. Expiry has its own warning."""
    server = StandardContext(ssl.PROTOCOL_TLS_SERVER)
    load_key_pair(server, pair.cert, pair.key, b"")
    errors = (_shake(each, server, hosts) for each in client.with_fallbacks())
    error = min(errors, key=lambda each: each is not None and each.verify_code in WRONG_ISSUER)
    if error is None or error.verify_code == _EXPIRED:
        return None
    code, own = error.verify_code, read_certificates(pair.cert.content)
    is_valid = code in {*WRONG_ISSUER, WRONG_PURPOSE, SMALL_KEY} and _leads_to(own[:1], own, authorities)
    if code not in WRONG_ISSUER:
        cure = CURES.get(code, "issue it again from a valid CA, within that CA's constraints")
    elif not is_valid:
        cure = "add its CA to the CA file, and its intermediate CAs to the certificate file"
    elif len({each.subject for each in own[1:]}) < len(own[1:]):
        cure = "the file has a CA twice: remove the version that is self-signed or does not lead to the CA file"
    else:
        cure = "issue it again with a subject other than its CA's, and authorityKeyIdentifier=keyid"
    return CertificateFault(code, f"{error.verify_message}; {cure}", is_valid)


def _shake(client: ssl.SSLContext, server: ssl.SSLContext, hosts: Sequence[str]) -> ssl.SSLCertVerificationError | None:
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    with configured(client, ()):
        near, far = client.wrap_bio(back, there), server.wrap_bio(there, back, server_side=True)
    for side in (near, far) * 3:  # TLS 1.2 needs the third round
        try:
            side.do_handshake()
            if side is near:
                check_server(client, near)
        except ssl.SSLCertVerificationError as error:
            if error.verify_code != WRONG_NAME:  # no host was given, so a valid chain ends with this code
                return error
            wrong = [host for host in hosts if not is_name_valid(near.getpeercert() or {}, host)]
            return verify_error(mismatch_text(wrong[0]), WRONG_NAME) if wrong else None
        except ssl.SSLError:
            continue
    return None


def _leads_to(path: Sequence[X509Fields], own: Sequence[X509Fields], authorities: bytes) -> bool:
    """Return whether `path` can be continued to one of the CAs. Unlike OpenSSL, Go tries every way."""
    return any(is_sound([*path, each], SERVER_AUTH) for each in read_certificates(authorities)) or any(
        _leads_to([*path, each], own, authorities)
        for each in own
        if each not in path and each.subject == path[-1].issuer
    )


def is_sound(chain: Sequence[X509Fields], usage: bytes) -> bool:
    """Return whether each certificate is signed by the next one, and Go allows the usage."""
    if any(child.issuer != parent.subject for child, parent in pairwise(chain)):
        return False
    from cryptography import exceptions, x509  # the library is large

    try:
        check_chain(chain, usage)
        for child, parent in pairwise(x509.load_der_x509_certificate(each.der) for each in chain):
            child.verify_directly_issued_by(parent)
    except ValueError, TypeError, x509.InvalidVersion, exceptions.InvalidSignature, exceptions.UnsupportedAlgorithm:
        return False  # a refused chain is a ValueError, too
    return True
