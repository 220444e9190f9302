"""The check of --peer-cert-allowed-cn and the two allowed-hostname flags, for clients and servers alike."""

from __future__ import annotations

from etcdkit.transport.tls.connection import TlsRefused
from etcdkit.transport.tls.names import Certificate, common_name, is_name_valid
from etcdkit.transport.tls.settings import TlsSettings


def check_allowed_name(settings: TlsSettings, certificate: Certificate) -> None:
    """Raise TlsRefused unless the certificate has one of the allowed names."""
    if settings.allowed_cn and not (certificate and common_name(certificate) in settings.allowed_cns):
        raise TlsRefused("client certificate authentication failed")
    if settings.allowed_hostname and not any(is_name_valid(certificate, host) for host in settings.allowed_hostnames):
        raise TlsRefused("client certificate authentication failed")
