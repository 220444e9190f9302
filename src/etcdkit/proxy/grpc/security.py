"""TLS of the gRPC proxy, towards clients and towards members.

    clients --- --cert-file ... ---> proxy --- --cacert, --cert, --key ---> members

With --client-cert-auth, a member treats the common name of a certificate as the user. All calls of the proxy come with
the proxy's certificate, so this may have no common name: otherwise all clients would act as that user.
"""

import dataclasses
import logging
from dataclasses import dataclass
from pathlib import Path

from etcdkit.base.certificates.x509 import read_certificates
from etcdkit.embed.self_signed import ensure_self_signed
from etcdkit.embed.settings.errors import StartError
from etcdkit.transport.tls import Credentials, TlsFilesError, TlsSettings


@dataclass(frozen=True, slots=True, kw_only=True)
class SelfSigned:
    """--auto-tls: a self-signed certificate of the proxy in `folder`."""

    folder: Path
    host: str
    years: int


def member_credentials(settings: TlsSettings, log: logging.Logger) -> Credentials | None:
    """Return the TLS credentials for members; None if no flag sets any. Raise StartError."""
    if settings == TlsSettings():
        return None
    credentials = _checked(Credentials(settings, log))
    if settings.cert_file and (name := _common_name(settings.cert_file)):
        raise StartError(f"cert has non empty Common Name ({name}): {settings.cert_file}")
    return credentials


def client_credentials(
    settings: TlsSettings, self_signed: SelfSigned | None, log: logging.Logger
) -> Credentials | None:
    """Return the TLS credentials for clients; None if the proxy serves without TLS. Raise StartError."""
    if settings.is_empty and not settings.trusted_ca_file:
        if self_signed is None:
            return None
        cert, key = ensure_self_signed(
            self_signed.folder, [self_signed.host], years=self_signed.years, is_for_peers=False, log=log
        )
        settings = dataclasses.replace(settings, cert_file=cert, key_file=key, is_self_signed=True)
    return _checked(Credentials(settings, log))


def _checked(credentials: Credentials) -> Credentials:
    try:
        credentials.check()
    except TlsFilesError as error:
        raise StartError(str(error)) from None
    return credentials


def _common_name(path: str) -> str:
    found = read_certificates(Path(path).read_bytes())
    if not found:
        raise StartError(f"cannot read the Common Name of {path}")
    return found[0].common_name
