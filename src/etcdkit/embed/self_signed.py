"""Self-signed certificates for `--auto-tls` and `--peer-auto-tls`.

They are created once, below the data directory: cert.pem and key.pem in fixtures/client and fixtures/peer. They cannot
be verified, so they only protect against eavesdropping. Upstream: transport.SelfCert.
"""

import datetime
import ipaddress
import logging
import os
import secrets
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from etcdkit.base.disk.presence import exists
from etcdkit.base.go.urls import is_address
from etcdkit.base.log import log_info, log_warn
from etcdkit.embed.settings.errors import StartError

CERT_NAME: Final = "cert.pem"
KEY_NAME: Final = "key.pem"
# etcd calculates with years of 365 days.
DAYS_PER_YEAR: Final = 365
# Dates in certificates end with the year 9999.
YEARS_MAX: Final = 7_000
SERIAL_BITS: Final = 128


def ensure_self_signed(
    folder: Path, hosts: Sequence[str], *, years: int, is_for_peers: bool, log: logging.Logger
) -> tuple[str, str]:
    """Return the paths of certificate and key in `folder`; create them if missing. Raise StartError, OSError."""
    if years <= 0:
        reason = "selfSignedCertValidity is invalid,it should be greater than 0"
        log_warn(log, "cannot generate cert", error=reason)
        raise StartError(reason)
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    cert_path, key_path = folder / CERT_NAME, folder / KEY_NAME
    if not (exists(cert_path) and exists(key_path)):
        # An address such as :2379 has no host, and an empty name makes a certificate invalid.
        certificate, key = _make([host for host in hosts if host], years, is_for_peers=is_for_peers)
        _write(cert_path, certificate)
        log_info(log, "created cert file", path=str(cert_path))
        _write(key_path, key)
        log_info(log, "created key file", path=str(key_path))
    return str(cert_path), str(key_path)


def _write(path: Path, content: bytes) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
    with os.fdopen(descriptor, "wb") as file:
        file.write(content)


def _make(hosts: Sequence[str], years: int, *, is_for_peers: bool) -> tuple[bytes, bytes]:
    # Imported here because the library is large and most members have certificates of their own.
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec
    from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

    key = ec.generate_private_key(ec.SECP521R1())
    name = x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "etcd")])
    begin = datetime.datetime.now(datetime.UTC).replace(microsecond=0)
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, *([ExtendedKeyUsageOID.CLIENT_AUTH] if is_for_peers else [])]
    names = [x509.IPAddress(ipaddress.ip_address(host)) if is_address(host) else x509.DNSName(host) for host in hosts]
    usage = x509.KeyUsage(
        digital_signature=True,
        key_encipherment=True,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=False,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )
    builder = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(secrets.randbits(SERIAL_BITS) | 1)
        .not_valid_before(begin)
        .not_valid_after(begin + datetime.timedelta(days=DAYS_PER_YEAR * min(years, YEARS_MAX)))
        .add_extension(usage, critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        # All these certificates have one name. If a client trusts several, OpenSSL finds the right one by its key id.
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()), critical=False)
    )
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    certificate = builder.sign(key, hashes.SHA256())
    return (
        certificate.public_bytes(serialization.Encoding.PEM),
        key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
        ),
    )
