"""Finds out whether a peer certificate is one that Go accepts and OpenSSL refuses, by a handshake in memory."""

from __future__ import annotations

import ssl
from contextlib import suppress
from typing import Final

from etcdkit.base.pem import PemFile
from etcdkit.base.x509 import SERVER_AUTH, read_certificates
from etcdkit.transport.dial.chains import check_chain
from etcdkit.transport.dial.context import WRONG_ISSUER, WRONG_PURPOSE, ClientContext, load_key_pair
from etcdkit.transport.tls.files import KeyPair

# OpenSSL's codes for what Go may accept: an issuer that is not found, a key usage, and a small key of the CA (67).
_ONLY_OPENSSL: Final = WRONG_ISSUER | {WRONG_PURPOSE, 67}


def find_own_fault(client: ClientContext, pair: KeyPair, authorities: PemFile) -> str:
    """Return why `client` refuses a server with this pair although one of `authorities` has signed it; or nothing."""
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    load_key_pair(server, pair.cert, pair.key, b"")
    errors = [_shake(each, server) for each in client.with_fallbacks()]
    faults = [each.verify_message for each in errors if each and each.verify_code in _ONLY_OPENSSL]
    return faults[0] if len(faults) == len(errors) and _is_valid_in_go(pair.cert, authorities) else ""


def _shake(client: ssl.SSLContext, server: ssl.SSLContext) -> ssl.SSLCertVerificationError | None:
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    near, far = client.wrap_bio(back, there), server.wrap_bio(there, back, server_side=True)
    for side in (near, far, near):
        try:
            side.do_handshake()
        except ssl.SSLCertVerificationError as error:
            return error
        except ssl.SSLError:
            continue
    return None


def _is_valid_in_go(cert: PemFile, authorities: PemFile) -> bool:
    from cryptography import exceptions, x509  # the library is large

    own = read_certificates(cert.content)
    for position, last in enumerate(own, 1):
        for authority in read_certificates(authorities.content):
            with suppress(ValueError, TypeError, exceptions.InvalidSignature):  # a refused chain is a ValueError, too
                check_chain([*own[:position], authority], SERVER_AUTH)
                x509.load_der_x509_certificate(last.der).verify_directly_issued_by(
                    x509.load_der_x509_certificate(authority.der)
                )
                return True
    return False
