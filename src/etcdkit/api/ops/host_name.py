"""Host names and addresses of HTTP requests, and which of them no attacker can control."""

from functools import lru_cache
from ipaddress import ip_address
from typing import Final

from etcdkit.base.go.urls import is_address

# In a set of names, this stands for all below `localhost`. They never reach public DNS (RFC 6761).
BELOW_LOCALHOST: Final = "*.localhost"


def host_name(host: str) -> str:
    """Return the host of `host:port`, without the brackets of an IPv6 address."""
    name, colon, port = host.rpartition(":")
    return name.strip("[]") if colon and port.isascii() and port.isdigit() else host.strip("[]")


@lru_cache(maxsize=64)  # parsing an address takes as long as a whole v2 read
def is_safe_host(host: str, names: frozenset[str]) -> bool:
    """Return whether a page under this Host can only come from us: an address, `localhost`, or one of `names`.

    An attacker can let their own name point to this machine, but no address and no `localhost`.
    """
    name = host_name(host).lower()
    is_below_localhost = name.endswith(".localhost") and BELOW_LOCALHOST in names
    return name == "localhost" or name in names or is_below_localhost or is_address(name)


@lru_cache(maxsize=64)
def is_loopback(address: str) -> bool:
    """Return whether a client's address is that of the same machine. A client on a unix socket has none."""
    if not address:
        return True
    try:
        found = ip_address(address.strip("[]"))
    except ValueError:
        return False
    mapped = getattr(found, "ipv4_mapped", None)
    return (mapped or found).is_loopback
