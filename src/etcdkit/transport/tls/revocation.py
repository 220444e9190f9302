"""The list of revoked certificates (CRL): serial numbers, compared after the handshake, as in etcd.

Like etcd, it does not check the list's signature or age; OpenSSL's own check would need a current list of every issuer.
The file is checked for changes at each handshake. If it cannot be read, every new connection is refused.

A file may have several lists. CAs may use the same serial numbers, so if it has lists of a certificate's own issuer,
only those count. Otherwise all lists count for a client, as in etcd, and none for a server.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, NamedTuple

from etcdkit.base.certificates import asn1
from etcdkit.base.certificates.pem import check_encoding, read_blocks
from etcdkit.base.certificates.x509 import X509Fields
from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.transport.dial.from_files import FileState, file_state
from etcdkit.transport.tls.errors import TlsRefused

if TYPE_CHECKING:
    from cryptography.x509 import CertificateRevocationList, Name

# A list with a million entries has about 40 MB.
CRL_BYTES_MAX: Final = 64 * 1024 * 1024
_PEM_BEGIN: Final = b"-----BEGIN X509 CRL-----"


class CertificateId(NamedTuple):
    """What a list knows of a certificate."""

    issuer: bytes
    serial: int


def identify(chain: Sequence[X509Fields]) -> list[CertificateId]:
    return [CertificateId(each.issuer, each.serial) for each in chain]


class _List(NamedTuple):
    issuer: Name
    encoded_issuer: bytes  # as in X509Fields
    serials: frozenset[int]


class RevocationList:
    """The file of `--client-crl-file` or `--peer-crl-file`. The checks use the lists that `refresh` has last read."""

    def __init__(self, path: str, log: logging.Logger) -> None:
        self._path = path
        self.log = log
        self._state: FileState | None = None
        self._lists: list[_List] = []

    def check_client(self, chain: Sequence[CertificateId]) -> None:
        """Raise TlsRefused if one of the certificates is revoked."""
        for issuer, serial in chain:
            own = [each for each in self._lists if each.encoded_issuer == issuer]
            if any(serial in each.serials for each in own or self._lists):
                raise _revoked(serial)

    def check_server(self, chain: Sequence[X509Fields]) -> None:
        """Like `check_client`, but only by the issuer's lists: servers may have a CA of their own."""
        for certificate in chain:
            for each in self._lists:
                if certificate.serial in each.serials and _may_have_issued(each.issuer, certificate):
                    raise _revoked(certificate.serial)

    def refresh(self) -> None:
        """Read the file if it has changed. Raise TlsRefused if it cannot be read."""
        try:
            state = file_state(self._path)
            if state != self._state:
                self._lists = [_summarize(each) for each in _read(self._path)]
                self._state = state
        except NotUtf8Error as error:
            raise TlsRefused(str(error)) from None
        except OSError as error:
            raise TlsRefused(f"open {self._path}: {(error.strerror or str(error)).lower()}") from None
        except ValueError as error:
            raise TlsRefused(f"{self._path}: {error}") from None


def _revoked(serial: int) -> TlsRefused:
    return TlsRefused(f"transport: certificate serial {serial:x} revoked")


def _may_have_issued(issuer: Name, certificate: X509Fields) -> bool:
    from cryptography import x509

    try:
        return x509.load_der_x509_certificate(certificate.der).issuer == issuer
    except ValueError:
        return True


def _summarize(found: CertificateRevocationList) -> _List:
    encoded_issuer = asn1.first(found.issuer.public_bytes()).expect(asn1.SEQUENCE)
    return _List(found.issuer, encoded_issuer, frozenset(entry.serial_number for entry in found))


def _read(path: str) -> list[CertificateRevocationList]:
    # Imported here because the library is large and most members have no such list.
    from cryptography import x509

    with open(path, "rb") as file:
        content = file.read(CRL_BYTES_MAX + 1)
    if len(content) > CRL_BYTES_MAX:
        raise ValueError(f"larger than {CRL_BYTES_MAX} bytes")
    check_encoding(content, path)
    # A damaged block is not skipped: it may be the list that revokes.
    lists = [block or b"" for block in read_blocks(content) if block is None or block.startswith(_PEM_BEGIN)]
    try:
        return [x509.load_pem_x509_crl(each) for each in lists] or [x509.load_der_x509_crl(content)]
    except ValueError:
        raise ValueError("not a complete certificate revocation list in PEM or DER") from None
