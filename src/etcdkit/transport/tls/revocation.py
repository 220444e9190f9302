"""The list of revoked certificates (CRL): serial numbers, compared after the handshake, as in etcd.

Like etcd, it does not check the list's signature or age; OpenSSL's own check would need a current list of every issuer.
The file is checked for changes at each handshake. If it cannot be read, every certificate is refused.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from etcdkit.base.log import log_warn
from etcdkit.base.pem import read_blocks
from etcdkit.base.x509 import X509Fields
from etcdkit.transport.dial.from_files import FileState, file_state
from etcdkit.transport.tls.errors import TlsRefused

if TYPE_CHECKING:
    from cryptography.x509 import CertificateRevocationList, Name

# A list with a million entries has about 40 MB.
CRL_BYTES_MAX: Final = 64 * 1024 * 1024
_PEM_BEGIN: Final = b"-----BEGIN X509 CRL-----"


class RevocationList:
    """The file of `--client-crl-file` or `--peer-crl-file`."""

    def __init__(self, path: str, log: logging.Logger | None = None) -> None:
        self._path = path
        self._log = log
        self._state: FileState | None = None
        self._serials: frozenset[int] = frozenset()
        self._issuer: Name | None = None

    def check(self, serials: list[int]) -> None:
        """Raise TlsRefused if one of `serials` is in the list, or if the list cannot be read."""
        self._refresh()
        for serial in serials:
            if serial in self._serials:
                raise TlsRefused(f"transport: certificate serial {serial:x} revoked")

    def check_server(self, chain: Sequence[X509Fields]) -> None:
        """Like `check`, but only for certificates from the list's issuer: servers may have a CA of their own."""
        self._refresh()
        listed = [each for each in chain if each.serial in self._serials]
        self.check([each.serial for each in listed if self._may_have_issued(each)])

    def _may_have_issued(self, certificate: X509Fields) -> bool:
        from cryptography import x509

        try:
            return x509.load_der_x509_certificate(certificate.der).issuer == self._issuer
        except ValueError:
            return True

    def _refresh(self) -> None:
        try:
            state = file_state(self._path)
            if state != self._state:
                found = _read(self._path, self._log)
                self._serials, self._issuer = frozenset(entry.serial_number for entry in found), found.issuer
                self._state = state
        except OSError as error:
            raise TlsRefused(f"open {self._path}: {(error.strerror or str(error)).lower()}") from None
        except ValueError as error:
            raise TlsRefused(f"{self._path}: {error}") from None


def _read(path: str, log: logging.Logger | None) -> CertificateRevocationList:
    # Imported here because the library is large and most members have no such list.
    from cryptography import x509

    with open(path, "rb") as file:
        content = file.read(CRL_BYTES_MAX + 1)
    if len(content) > CRL_BYTES_MAX:
        raise ValueError(f"larger than {CRL_BYTES_MAX} bytes")
    # A damaged block is not skipped: it may be the list that revokes.
    lists = [block or b"" for block in read_blocks(content) if block is None or block.startswith(_PEM_BEGIN)]
    if len(lists) > 1 and lists[0] and log is not None:
        log_warn(log, "the CRL file has several lists; only the first one is used", path=path)
    try:
        return x509.load_pem_x509_crl(lists[0]) if lists else x509.load_der_x509_crl(content)
    except ValueError:
        raise ValueError("not a complete certificate revocation list in PEM or DER") from None
