"""Address check: whether a peer's certificate matches the address that its connection comes from.

    the certificate has addresses   accepted if one of them is the remote address; otherwise refused, unless it also has
                                    DNS names
    it has DNS names                accepted if a name of the remote address matches (`*.domain`: any name below it), or
                                    if a name of the certificate resolves to the remote address
    it has neither                  accepted: there is nothing to compare

DNS lookups run on a thread, because they may take seconds. Upstream: checkCertSAN and isHostInDNS in listener_tls.go.
"""

import json
import socket
from collections.abc import Sequence
from functools import partial

from etcdkit.transport.dial.lookup import find_places
from etcdkit.transport.dial.names import Certificate, alternative_names, is_name_valid
from etcdkit.transport.reverse_names import find_reverse_names
from etcdkit.transport.tls.errors import TlsRefused


def check_address(certificate: Certificate, address: str) -> partial[None] | None:
    """Raise TlsRefused; return None if the address is fine, or the rest of the check, which blocks (DNS)."""
    names = alternative_names(certificate)
    address = address.removeprefix("::ffff:")
    if names.addresses:
        if is_name_valid(certificate, address):
            return None
        if not names.dns:
            shown = ", ".join(names.addresses)
            raise TlsRefused(f"x509: certificate is valid for {shown}, not {address}")
    return partial(check_in_dns, names.dns, address) if names.dns else None


def check_in_dns(dns_names: Sequence[str], address: str) -> None:
    """Raise TlsRefused if DNS does not connect the names with the address. Blocks."""
    wildcards = tuple(name[1:] for name in dns_names if name.startswith("*."))
    plain = [name for name in dns_names if not name.startswith("*.")]

    def matches(name: str) -> bool:
        name = name.removesuffix(".")
        return name in plain or name.endswith(wildcards)

    fault = host = ""
    try:
        host, aliases, _ = socket.gethostbyaddr(address)
    except OSError as error:
        fault = f" (lookup {address}: {(error.strerror or str(error)).lower()})"
    else:
        if any(map(matches, (host, *aliases))):
            return
    for name in plain:
        try:
            found = {place[0] for _, place in find_places(name, None)}
        except (OSError, UnicodeError) as error:
            fault = f" (lookup {name}: {(getattr(error, 'strerror', None) or str(error)).lower()})"
            continue
        if address in found:
            return
    if host and any(map(matches, find_reverse_names(address))):
        return
    shown = "[" + " ".join(map(json.dumps, dns_names)) + "]"
    raise TlsRefused(f'tls: "{address}" does not match any of DNSNames {shown}{fault}')
