"""Checks that `lenient` works with the installed pyOpenSSL, by a connection in memory.

pyOpenSSL removes old functions over time, and `lenient` calls most of them only when a client connects. Without this
check, a port would change to it and then refuse all clients.
"""

import datetime
import functools
import ssl
from contextlib import suppress
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from etcdkit.base.certificates.pem import PemFile
from etcdkit.transport.dial.context import load_key_pair, make_context
from etcdkit.transport.dial.standard_context import StandardContext
from etcdkit.transport.tls.files import KeyPair
from etcdkit.transport.tls.lenient import LenientContext


@functools.cache
def check_library() -> None:
    """Serve one client with a trusted certificate. An incompatible pyOpenSSL may raise any exception."""
    pair = _make_pair()
    model = StandardContext(ssl.PROTOCOL_TLS_SERVER)
    model.minimum_version = ssl.TLSVersion.TLSv1_2
    server_context = LenientContext(model, pair, pair.cert, ["h2"])
    client_context = make_context(None, verify=False)
    client_context.set_alpn_protocols(["h2"])
    load_key_pair(client_context, pair.cert, pair.key, b"")

    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_context.wrap_bio(back, there)
    server: Any = server_context.wrap_bio(there, back, server_side=True)
    for side in (client, server) * 3:
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    server_context.note_handshake(server)
    server.getpeercert()
    client.write(b"?")
    server.write(server.read(1))
    client.read(1)
    server.unwrap()


def _make_pair() -> KeyPair:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "check")])
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - day)
        .not_valid_after(now + day)
        .sign(key, hashes.SHA256())
    )
    return KeyPair(
        cert=PemFile("check.pem", certificate.public_bytes(Encoding.PEM)),
        key=PemFile("check.key", key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())),
    )
