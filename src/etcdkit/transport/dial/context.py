"""The one builder of the TLS contexts of clients: the Python client, the tools, the proxies and the members use it.

Where OpenSSL and Go differ, Go's rule holds:

    host names          `names` compares them: `*.etcd` is valid, and a common name is no host name
    chains              an intermediate CA may be the trusted one, key ids are optional, and see `chains`
    CAs of one name     OpenSSL tries only one. Each in a CA file gets a fallback context, with which `handshake`
                        dials again

In these cases OpenSSL's rule holds, so upstream members and clients may judge a certificate differently:

    accepted            RSA-PSS with any salt, SHA-224, SHA-3, Ed448, a negative serial number, a trusted CA without
                        basic constraints, a critical nsCertType, a DNS name that is not ASCII, and
                        requireExplicitPolicy, which is not enforced
    rejected            a subject that violates a CA's name constraints, and what docs/deploy/security.md lists

Clients never resume a session, so the server's chain is verified in each handshake.
"""

import ssl
from collections.abc import Callable, Sequence
from typing import Any, Final

from etcdkit.base.certificates.pem import PemFile, read_blocks
from etcdkit.base.certificates.x509 import X509Fields, find_namesakes
from etcdkit.base.host.forks import fork_lock
from etcdkit.transport.dial.host_cas import load_host_cas
from etcdkit.transport.dial.names import Certificate
from etcdkit.transport.dial.standard_context import StandardContext

# OpenSSL's codes: a wrong signature or an unknown issuer; another host name.
WRONG_ISSUER: Final = frozenset({7, 18, 19, 20, 21})
WRONG_NAME: Final = 62
_FIND_SUCCESSOR: Final = "_etcdkit_find_successor"


class _LoopConnection(ssl.SSLObject):
    """An event loop makes the handshake itself, and another thread may fork meanwhile."""

    def do_handshake(self) -> None:
        with fork_lock():
            super().do_handshake()


class ClientContext(StandardContext):
    """`handshake` applies the rules at the top of the file. Any other code that uses it gets OpenSSL's checks."""

    sslobject_class = _LoopConnection
    fallbacks: Sequence[ClientContext] = ()
    # Further checks of the certificate and of all that the server sent. They may raise an SSLError.
    check_allowed: Callable[[Certificate, Sequence[X509Fields]], None] = staticmethod(lambda *_: None)

    def with_fallbacks(self) -> list[ClientContext]:
        return [self, *self.fallbacks]


def set_successor(context: ssl.SSLContext, find: Callable[[], ssl.SSLContext | None]) -> None:
    """Let each handshake call `find`. If that returns a context, it is used instead of this one."""
    # Not a field of ClientContext, because with truststore we make contexts of its class, too.
    setattr(context, _FIND_SUCCESSOR, find)


def contexts_to_try(context: ssl.SSLContext) -> list[ssl.SSLContext]:
    if find := getattr(context, _FIND_SUCCESSOR, None):
        context = find() or context
    return [*context.with_fallbacks()] if isinstance(context, ClientContext) else [context]


def make_context(authorities: PemFile | None, *, verify: bool = True) -> ClientContext:
    """Return a context that trusts these CAs, or else the system's. Without `verify` it accepts all. Raise OSError."""
    context = _trusting(authorities, verify)
    if authorities and verify:
        namesakes = find_namesakes(authorities.content)
        context.fallbacks = [_trusting(PemFile(authorities.path, each), verify) for each in namesakes]
    return context


def _trusting(authorities: PemFile | None, verify: bool) -> ClientContext:
    context = ClientContext(ssl.PROTOCOL_TLS_CLIENT)
    context.hostname_checks_common_name = False
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    if verify or authorities:
        trust(context, authorities)
    return context


def trust(context: ssl.SSLContext, authorities: PemFile | None) -> None:
    """Load these CAs, or else those of the system. With an empty file no certificate is accepted. Raise OSError."""
    context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
    if authorities is None:
        load_host_cas(context)
    elif authorities.content:
        with authorities.in_memory() as path:
            context.load_verify_locations(path)


def load_key_pair(context: ssl.SSLContext, cert: PemFile, key: PemFile, password: Any) -> None:
    """Load a certificate with its chain, and its key. `password` is that of `load_cert_chain`. Raise OSError."""
    with cert.in_memory() as cert_path, key.in_memory() as key_path:
        for each in contexts_to_try(context):
            each.load_cert_chain(cert_path, key_path, password)


def without_added_cas(cert: PemFile) -> PemFile:
    """Return a client's certificate file such that no other certificate is sent, as in Go.

    To a certificate without a chain, OpenSSL adds its CAs from the CA file, and the server compares their serial
    numbers with its CRL. Python has no switch for that, so the certificate is given as its own chain.
    """
    blocks = [block for block in read_blocks(cert.content) if block and b"CERTIFICATE-" in block]
    return PemFile(cert.path, blocks[0] * 2) if len(blocks) == 1 else cert
