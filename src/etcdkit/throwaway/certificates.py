"""Certificates for members of a test with TLS: an authority of their own, and a certificate for this machine."""

import datetime
import ipaddress
from pathlib import Path
from typing import Final

_DAY: Final = datetime.timedelta(days=1)


class Certificates:
    """The files in one folder: `ca` is for clients, `cert` and `key` are for members."""

    def __init__(self, folder: Path) -> None:
        """Create the files."""
        self.ca, self.cert, self.key = folder / "ca.crt", folder / "server.crt", folder / "server.key"
        for path, content in zip((self.ca, self.cert, self.key), _make(), strict=True):
            path.write_bytes(content)

    @property
    def flags(self) -> list[str]:
        """The flags of a member."""
        return [f"--cert-file={self.cert}", f"--key-file={self.key}"]


def _make() -> tuple[bytes, bytes, bytes]:
    """Return an authority's certificate, and certificate and key of a server on this machine."""
    # The library is part of an extra.
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    now = datetime.datetime.now(datetime.UTC)
    ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    ca_name, name = (
        x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, text)]) for text in ("etcd for tests", "etcd")
    )
    here = [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
    signs_certificates = x509.KeyUsage(
        digital_signature=False,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=True,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )
    made = []
    # `ssl.create_default_context` requires the key ids, and both extensions of the authority.
    for subject, public in ((ca_name, ca_key.public_key()), (name, key.public_key())):
        builder = (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(ca_name)
            .public_key(public)
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - _DAY)
            .not_valid_after(now + 30 * _DAY)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(ca_key.public_key()), critical=False)
        )
        if subject is ca_name:
            builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
            builder = builder.add_extension(signs_certificates, critical=True)
        else:
            builder = builder.add_extension(x509.SubjectAlternativeName(here), critical=False)
        made.append(builder.sign(ca_key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM))
    formats = serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    return made[0], made[1], key.private_bytes(serialization.Encoding.PEM, *formats)
