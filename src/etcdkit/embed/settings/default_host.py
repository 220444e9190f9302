"""Finds the address of this machine's default route, without sending anything."""

import socket
from typing import Final

# Reserved for documentation (RFC 5737). Connecting a datagram socket only reads the routing table.
FAR_AWAY: Final = ("192.0.2.1", 9)


def find_default_host() -> str:
    """Return the source address of the default route, or an empty text."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(FAR_AWAY)
        except OSError:
            return ""
        address: str = probe.getsockname()[0]
    return address
