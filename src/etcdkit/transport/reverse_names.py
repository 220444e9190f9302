"""Finds all names of an IP address, as Go's resolver does: those in /etc/hosts, or else its PTR records.

The C library returns only the first line or record. A Kubernetes pod has one record for each Service that selects it.
"""

import asyncio
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Final

from etcdkit.transport.srv import RESOLV_CONF, read_resolver

HOSTS: Final = Path("/etc/hosts")


def find_reverse_names(address: str) -> list[str]:
    """Return the names, which may end in a dot; none if the lookup fails. It blocks, so call it on a thread."""
    return _read_hosts(address) or _ask_dns(address)


def _read_hosts(address: str) -> list[str]:
    names: list[str] = []
    with suppress(OSError), HOSTS.open(encoding="utf-8-sig", errors="replace") as lines:
        for line in lines:
            with suppress(ValueError):  # a line without an address
                listed, *its_names = line.partition("#")[0].split()
                if ip_address(listed) == ip_address(address):
                    names += its_names
    return names


def _ask_dns(address: str) -> list[str]:
    import dns.exception  # the library is large, and most members never get here

    try:
        records = asyncio.run(read_resolver(RESOLV_CONF).resolve_address(address))
    except dns.exception.DNSException, OSError:
        return []
    return [str(record) for record in records]
