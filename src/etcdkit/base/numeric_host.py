"""Tells an IP address from a host name. It imports nothing, because etcdctl needs it at each start."""

from __future__ import annotations


def is_numeric_host(host: str) -> bool:
    """Return whether `host` has the form of an IP address, and so needs no look-up. It may still be invalid."""
    return ":" in host or host.replace(".", "").isdecimal()
