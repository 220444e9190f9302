"""Names in certificates, read from `SSLObject.getpeercert()` and compared as in Go.

common name     the last one of the subject; never used as a host name (Go stopped that in 1.15, OpenSSL has not)
host names      the certificate's DNS names; `*` matches exactly one label, the first one
addresses       compared by value, not as text
"""

import ipaddress
import re
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

type Certificate = Mapping[str, Any]

_HOST_NAME: Final = re.compile(r"\w[\w-]*(\.\w[\w-]*)*", re.ASCII)


class AlternativeNames(NamedTuple):
    dns: tuple[str, ...]
    addresses: tuple[str, ...]


def common_name(certificate: Certificate) -> str:
    """Return the subject's common name, or an empty text."""
    fields = {key: value for group in certificate.get("subject", ()) for key, value in group}
    return str(fields.get("commonName", ""))


def alternative_names(certificate: Certificate) -> AlternativeNames:
    names = certificate.get("subjectAltName", ())
    return AlternativeNames(
        dns=tuple(value for kind, value in names if kind == "DNS"),
        addresses=tuple(value.strip() for kind, value in names if kind == "IP Address"),
    )


def is_name_valid(certificate: Certificate, host: str) -> bool:
    """Return whether the certificate is valid for `host`, a name or an address. Upstream: x509's VerifyHostname."""
    names = alternative_names(certificate)
    bare = host[1:-1] if host.startswith("[") and host.endswith("]") else host
    address = _read_address(bare)
    if address is not None:
        return any(_read_address(each) == address for each in names.addresses)
    return any(_matches(pattern.lower(), host.lower()) for pattern in names.dns if pattern.isascii())


def mismatch_text(host: str) -> str:
    """Return OpenSSL's text for a certificate that is not valid for `host`."""
    return f"{'IP address' if _read_address(host) else 'Hostname'} mismatch, certificate is not valid for '{host}'."


def _read_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return address.ipv4_mapped or address if isinstance(address, ipaddress.IPv6Address) else address


def _matches(pattern: str, host: str) -> bool:
    name = host.removesuffix(".")
    if not (_HOST_NAME.fullmatch(name) and _HOST_NAME.fullmatch(pattern.removeprefix("*."))):
        return bool(name) and pattern == host
    return pattern in (name, "*." + name.partition(".")[2])
