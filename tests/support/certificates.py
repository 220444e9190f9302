"""Certificates made for one test: an authority, and what it signs.

authority = Authority(tmp_path, "ca")
pair = authority.issue("server")                      # for localhost and 127.0.0.1
pair.cert, pair.key                                   # paths
authority.revoke(tmp_path / "crl.pem", [pair])
"""

import datetime
import ipaddress
import itertools
import os
import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

HERE: Final = ("localhost", "127.0.0.1")
_DAY: Final = datetime.timedelta(days=1)
_CA_USAGE: Final = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=True,
    encipher_only=False,
    decipher_only=False,
)
_serials = itertools.count(1000)


@dataclass(frozen=True)
class Pair:
    cert: Path
    key: Path
    serial: int

    def flags(self, prefix: str = "") -> list[str]:
        """As the server's flags."""
        return [f"--{prefix}cert-file={self.cert}", f"--{prefix}key-file={self.key}"]

    def move_to(self, other: Pair) -> None:
        """Put this pair into the place of another, as an operator would: each file at once."""
        os.replace(self.key, other.key)
        os.replace(self.cert, other.cert)


class Authority:
    def __init__(
        self, folder: Path, name: str, *, parent: Authority | None = None, days: float = 30, is_bare: bool = False
    ) -> None:
        """With `parent` it is an intermediate CA, which the certificates that it issues have in their files.

        `is_bare` leaves out the key ids and usages. Go does not need them, but Python's default context does.
        """
        self._folder = folder
        self.serial = next(_serials)
        self._name = _name(name)
        self._is_bare = is_bare
        self._key = ec.generate_private_key(ec.SECP256R1())
        now = datetime.datetime.now(datetime.UTC)
        builder = (
            x509.CertificateBuilder()
            .subject_name(self._name)
            .issuer_name((parent or self)._name)
            .public_key(self._key.public_key())
            .serial_number(self.serial)
            .not_valid_before(now - _DAY)
            .not_valid_after(now + days * _DAY)
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        )
        if not is_bare:
            builder = _add_key_ids(builder, self._key, (parent or self)._key).add_extension(_CA_USAGE, critical=True)
        certificate = builder.sign((parent or self)._key, hashes.SHA256())
        self.cert = folder / f"{name}.crt"
        self.cert.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
        self._chain: bytes = self.cert.read_bytes() + parent._chain if parent else b""

    def issue(
        self,
        name: str,
        *,
        common_name: str | None = None,
        hosts: Sequence[str] = HERE,
        days: tuple[float, float] = (-1, 30),
        key: ec.EllipticCurvePrivateKey | None = None,
    ) -> Pair:
        """Sign a certificate that is valid between so many days from now. Without `key`, it has a new one."""
        key = key or ec.generate_private_key(ec.SECP256R1())
        now = datetime.datetime.now(datetime.UTC)
        serial = next(_serials)
        subject = _name(name if common_name is None else common_name)
        builder = (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(self._name)
            .public_key(key.public_key())
            .serial_number(serial)
            .not_valid_before(now + days[0] * _DAY)
            .not_valid_after(now + days[1] * _DAY)
        )
        if hosts:
            names = x509.SubjectAlternativeName([_general_name(host) for host in hosts])
            builder = builder.add_extension(names, critical=not subject)
        if not self._is_bare:
            builder = _add_key_ids(builder, key, self._key)
        certificate = builder.sign(self._key, hashes.SHA256())
        pair = Pair(self._folder / f"{name}.crt", self._folder / f"{name}.key", serial)
        pair.cert.write_bytes(certificate.public_bytes(serialization.Encoding.PEM) + self._chain)
        pair.key.write_bytes(
            key.private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.TraditionalOpenSSL,
                serialization.NoEncryption(),
            )
        )
        return pair

    def revoke(self, path: Path, pairs: Sequence[Pair | Authority], *, der: bool = False) -> Path:
        """Write a list of revoked certificates."""
        now = datetime.datetime.now(datetime.UTC)
        builder = (
            x509.CertificateRevocationListBuilder()
            .issuer_name(self._name)
            .last_update(now - _DAY)
            .next_update(now + 30 * _DAY)
        )
        for pair in pairs:
            entry = x509.RevokedCertificateBuilder().serial_number(pair.serial).revocation_date(now - _DAY).build()
            builder = builder.add_revoked_certificate(entry)
        encoding = serialization.Encoding.DER if der else serialization.Encoding.PEM
        temporary = path.with_suffix(".new")
        temporary.write_bytes(builder.sign(self._key, hashes.SHA256()).public_bytes(encoding))
        os.replace(temporary, path)
        return path


@dataclass(frozen=True)
class Tls:
    """The flags of members that speak https with clients and peers, and the files behind them."""

    flags: tuple[str, ...]
    authority: Authority | None = None
    pair: Pair | None = None

    @property
    def ctl_flags(self) -> list[str]:
        if self.authority is None:
            return ["--insecure-transport=false", "--insecure-skip-tls-verify"]
        return [f"--cacert={self.authority.cert}"]

    def context(self) -> ssl.SSLContext:
        """Return a new context for a client: one that gRPC has used offers HTTP/2."""
        context = ssl.create_default_context(cafile=self.authority.cert if self.authority else None)
        context.verify_flags |= ssl.VERIFY_X509_STRICT  # as in Python's default context
        if self.authority is None:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        return context


SELF_SIGNED: Final = Tls(("--auto-tls", "--peer-auto-tls"))


def make_tls(folder: Path) -> Tls:
    """All members have one certificate, with the common name "member", and ask their peers for one."""
    authority = Authority(folder, "ca")
    pair = authority.issue("member")
    peers = ("--peer-client-cert-auth", f"--peer-trusted-ca-file={authority.cert}")
    return Tls((*pair.flags(), *pair.flags("peer-"), *peers), authority, pair)


def _add_key_ids(
    builder: x509.CertificateBuilder, key: ec.EllipticCurvePrivateKey, issuer_key: ec.EllipticCurvePrivateKey
) -> x509.CertificateBuilder:
    own = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    issuers = x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key())
    return builder.add_extension(own, critical=False).add_extension(issuers, critical=False)


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)] if common_name else [])


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
