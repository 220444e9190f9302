"""TLS flags of one side, client port or peer port. Upstream: transport.TLSInfo."""

from dataclasses import dataclass
from typing import Final

VERSION_DEFAULT: Final = "TLS1.2"


@dataclass(frozen=True, slots=True, kw_only=True)
class TlsSettings:
    cert_file: str = ""
    key_file: str = ""
    # For connections that this member opens; empty: the same files as above.
    client_cert_file: str = ""
    client_key_file: str = ""
    trusted_ca_file: str = ""
    client_cert_auth: bool = False
    crl_file: str = ""
    # Lists of names, or comma-separated as in the flags.
    allowed_cn: str | tuple[str, ...] = ""
    allowed_hostname: str | tuple[str, ...] = ""
    skip_client_san_verification: bool = False
    cipher_suites: tuple[str, ...] = ()
    min_version: str = VERSION_DEFAULT
    max_version: str = ""
    # Certificates that this member created itself: nothing could verify them, so they are not verified.
    is_self_signed: bool = False

    @property
    def is_empty(self) -> bool:
        """Return whether no certificate is given. Upstream: TLSInfo.Empty."""
        return not self.cert_file and not self.key_file

    @property
    def allowed_cns(self) -> tuple[str, ...]:
        # A comma before a space is punctuation, as in "Acme, Inc.": then the whole text is a name, too.
        # To allow only the whole name, a configuration file can give a list.
        whole = (self.allowed_cn,) if isinstance(self.allowed_cn, str) and ", " in self.allowed_cn else ()
        return _split(self.allowed_cn) + whole

    @property
    def allowed_hostnames(self) -> tuple[str, ...]:
        return _split(self.allowed_hostname)

    @property
    def wants_client_certificates(self) -> bool:
        return self.client_cert_auth or bool(self.trusted_ca_file)


def _split(names: str | tuple[str, ...]) -> tuple[str, ...]:
    return tuple(map(str.strip, names.split(",")) if isinstance(names, str) and names else names)
