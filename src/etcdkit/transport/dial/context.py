"""The one builder of the TLS contexts of clients: the Python client, the tools, the proxies and the members use it.

Where OpenSSL and Go differ, Go's rule holds:

    host names          `names` compares them: `*.etcd` is valid, and a common name is no host name
    chains              an intermediate CA may be the trusted one, key ids are optional, and see `chains`
    CAs of one name     OpenSSL tries only one. The error then has a `next_context`, with which the caller dials again

Clients never resume a session, so the server's chain is verified in each handshake.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Sequence
from typing import Any, Final

from etcdkit.base.pem import PemFile, read_blocks
from etcdkit.base.x509 import SERVER_AUTH, X509Fields, find_namesakes
from etcdkit.transport.dial.chains import check_chain, read_chains, verify_error
from etcdkit.transport.dial.names import Certificate, is_name_valid, mismatch_text

# OpenSSL's codes: a wrong signature or an unknown issuer; another host name.
WRONG_ISSUER: Final = frozenset({7, 18, 19, 20, 21})
WRONG_NAME: Final = 62


class _Checked:
    """Ends each handshake of an SSLObject or SSLSocket with the checks of its context."""

    def do_handshake(self: Any, *arguments: Any) -> None:
        context = self.context
        try:
            super().do_handshake(*arguments)  # type: ignore[misc]
        except ssl.SSLCertVerificationError as error:
            vars(error)["next_context"] = context.fallback if error.verify_code in WRONG_ISSUER else None
            raise
        sent, verified = read_chains(self) if context.verify_mode else ((), ())
        certificate, host = self.getpeercert(), self.server_hostname or ""
        if context.verify_mode:
            check_chain(verified, SERVER_AUTH)
            if not is_name_valid(certificate, host):
                raise verify_error(mismatch_text(host), WRONG_NAME)
        context.check_server(certificate, sent)


class ClientContext(ssl.SSLContext):
    """See the top of the file. `check_hostname` is off, because the name is checked here."""

    sslobject_class = type("CheckedObject", (_Checked, ssl.SSLObject), {})
    sslsocket_class = type("CheckedSocket", (_Checked, ssl.SSLSocket), {})
    fallback: ClientContext | None = None
    # Further checks of the certificate and of all that the server sent. They may raise an SSLError.
    check_server: Callable[[Certificate, Sequence[X509Fields]], None] = staticmethod(lambda *_: None)

    def with_fallbacks(self) -> list[ClientContext]:
        return [self, *(self.fallback.with_fallbacks() if self.fallback else ())]


def make_context(authorities: PemFile | None, *, verify: bool = True) -> ClientContext:
    """Return a context that trusts these CAs, or else the system's. Without `verify` it accepts all. Raise OSError."""
    context = last = _trusting(authorities, verify)
    if authorities and verify:
        for namesake in find_namesakes(authorities.content):
            last.fallback = _trusting(PemFile(authorities.path, namesake), verify)
            last = last.fallback
    return context


def _trusting(authorities: PemFile | None, verify: bool) -> ClientContext:
    context = ClientContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = context.hostname_checks_common_name = False
    if not verify:
        context.verify_mode = ssl.CERT_NONE
    if verify or authorities:
        trust(context, authorities)
    return context


def trust(context: ssl.SSLContext, authorities: PemFile | None) -> None:
    """Load these CAs, or else those of the system. With an empty file no certificate is accepted. Raise OSError."""
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    if authorities is None:
        context.set_default_verify_paths()
    elif authorities.content:
        with authorities.in_memory() as path:
            context.load_verify_locations(path)


def load_key_pair(context: ssl.SSLContext, cert: PemFile, key: PemFile, password: Any) -> None:
    """Load a certificate with its chain, and its key. `password` is that of `load_cert_chain`. Raise OSError."""
    with cert.in_memory() as cert_path, key.in_memory() as key_path:
        for each in context.with_fallbacks() if isinstance(context, ClientContext) else [context]:
            each.load_cert_chain(cert_path, key_path, password)


def without_added_cas(cert: PemFile) -> PemFile:
    """Return a client's certificate file such that no other certificate is sent, as in Go.

    To a certificate without a chain, OpenSSL adds its CAs from the CA file, and the server compares their serial
    numbers with its CRL. Python has no switch for that, so the certificate is given as its own chain.
    """
    blocks = [block for block in read_blocks(cert.content) if block and b"CERTIFICATE-" in block]
    return PemFile(cert.path, blocks[0] * 2) if len(blocks) == 1 else cert
