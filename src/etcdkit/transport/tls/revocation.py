"""The list of revoked certificates (CRL): serial numbers, compared after the handshake, as in etcd.

Like etcd, it does not check the list's signature or age; OpenSSL's own check would need a current list of every issuer.
The file is checked for changes at each handshake. If it cannot be read, every new connection is refused.

A file may have several lists. CAs may use the same serial numbers, so if it has lists of a certificate's own issuer,
only those count. Otherwise all lists count for a client, as in etcd, and none for a server.
"""

import base64
from collections.abc import Sequence
from typing import Final, NamedTuple

from etcdkit.base.certificates import asn1
from etcdkit.base.certificates.pem import check_encoding, read_blocks
from etcdkit.base.certificates.x509 import X509Fields, read_attributes
from etcdkit.base.disk.files import NotUtf8Error
from etcdkit.transport.dial.from_files import FileState, file_state
from etcdkit.transport.tls.errors import TlsRefused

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
    issuer: bytes  # as in X509Fields
    serials: frozenset[int]


class RevocationList:
    """The file of `--client-crl-file` or `--peer-crl-file`. The checks use the lists that `refresh` has last read."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._state: FileState | None = None
        self._lists: list[_List] = []

    def check_client(self, chain: Sequence[CertificateId]) -> None:
        """Raise TlsRefused if one of the certificates is revoked."""
        for issuer, serial in chain:
            own = [each for each in self._lists if each.issuer == issuer]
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
                self._lists = _read(self._path)
                self._state = state
        except NotUtf8Error as error:
            raise TlsRefused(str(error)) from None
        except OSError as error:
            raise TlsRefused(f"open {self._path}: {(error.strerror or str(error)).lower()}") from None
        except ValueError as error:
            raise TlsRefused(f"{self._path}: {error}") from None


def _revoked(serial: int) -> TlsRefused:
    return TlsRefused(f"transport: certificate serial {serial:x} revoked")


def _may_have_issued(issuer: bytes, certificate: X509Fields) -> bool:
    """Compare the texts: a list and a certificate may have one name in different string types."""
    try:
        return _spell(issuer) == _spell(certificate.issuer)
    except ValueError:
        return True


def _spell(name: bytes) -> list[tuple[bytes, str]]:
    return [(kind, value.as_text()) for kind, value in read_attributes(name)]


def _read(path: str) -> list[_List]:
    with open(path, "rb") as file:
        content = file.read(CRL_BYTES_MAX + 1)
    if len(content) > CRL_BYTES_MAX:
        raise ValueError(f"larger than {CRL_BYTES_MAX} bytes")
    check_encoding(content, path)
    # A damaged block is not skipped: it may be the list that revokes.
    blocks = [block or b"" for block in read_blocks(content) if block is None or block.startswith(_PEM_BEGIN)]
    try:
        ders = [base64.b64decode(b"".join(block.splitlines()[1:-1])) for block in blocks]
        return [_read_list(der) for der in ders or [content]]
    except ValueError:
        raise ValueError("not a complete certificate revocation list in PEM or DER") from None


def _read_list(der: bytes) -> _List:
    """RFC 5280, section 5.1. Not by `cryptography`, which refuses names that OpenSSL and Go accept, such as Latin-1."""
    [whole] = asn1.split(der)
    signed, _algorithm, _signature = asn1.split(whole.expect(asn1.SEQUENCE))
    fields = asn1.split(signed.expect(asn1.SEQUENCE))
    if fields and fields[0].tag == asn1.INTEGER:  # the version
        del fields[0]
    _algorithm, issuer, this_update, *optional = fields
    this_update.as_unix_seconds()  # A certificate has no time here.
    entries = asn1.iterate(dict(optional).get(asn1.SEQUENCE, b""))
    serials = (asn1.first(entry.expect(asn1.SEQUENCE)).expect(asn1.INTEGER) for entry in entries)
    return _List(issuer.expect(asn1.SEQUENCE), frozenset(int.from_bytes(each, signed=True) for each in serials))
