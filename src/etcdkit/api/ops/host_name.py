"""The host of a Host header, without the port."""

from __future__ import annotations


def host_name(host: str) -> str:
    """Return the host of `host:port`, without the brackets of an IPv6 address."""
    name, colon, port = host.rpartition(":")
    return name.strip("[]") if colon and port.isascii() and port.isdigit() else host.strip("[]")
