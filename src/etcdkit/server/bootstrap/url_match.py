"""Compares two lists of peer URLs; if the texts differ, host names are resolved to addresses.

Upstream: pkg/netutil.URLStringsEqual.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import urlsplit

from etcdkit.base.go.urls import is_address, join_host_port
from etcdkit.transport.host_names import resolve

# Upstream's timeout for resolving names.
RESOLVE_SECONDS_MAX: Final = 30.0


def find_difference(mine: Sequence[str], theirs: Sequence[str], resolved: Mapping[str, str] | None = None) -> str:
    """Return the first difference, in etcd's wording; an empty text if the lists are equal.

    `resolved` maps URLs with a host name to URLs with its address.
    """
    if len(mine) != len(theirs):
        return f"len({_list(mine)}) != len({_list(theirs)})"
    addresses = resolved or {}
    pairs = zip(_sorted(mine, addresses), _sorted(theirs, addresses), strict=True)
    for (address, url), (other_address, other_url) in pairs:
        if address != other_address:
            return f"{_shown(address, url)} != {_shown(other_address, other_url)}"
    return ""


async def wait_difference(mine: Sequence[str], theirs: Sequence[str]) -> str:
    """Return what `find_difference` returns; resolve host names if the texts differ."""
    difference = find_difference(mine, theirs)
    if not difference or len(mine) != len(theirs):
        return difference
    try:
        async with asyncio.timeout(RESOLVE_SECONDS_MAX):
            resolved = {url: await _resolve(url) for url in {*mine, *theirs}}
    except (OSError, ValueError) as error:
        return str(error) or "names could not be resolved in time"
    return find_difference(mine, theirs, resolved)


def has_host_name(url: str) -> bool:
    """Return whether `wait_difference` would resolve this URL."""
    parts = urlsplit(url)
    if parts.scheme in ("unix", "unixs"):
        return False  # a file, not a host
    return parts.hostname != "localhost" and not is_address(parts.hostname or "")


async def _resolve(url: str) -> str:
    if not has_host_name(url):
        return url
    parts = urlsplit(url)
    addresses = await resolve(parts.hostname or "")
    return f"{parts.scheme}://{join_host_port(addresses[0], str(parts.port))}"


def _sorted(urls: Sequence[str], resolved: Mapping[str, str]) -> list[tuple[str, str]]:
    return sorted((resolved.get(url, url), url) for url in urls)


def _list(urls: Sequence[str]) -> str:
    return "[" + " ".join(map(json.dumps, urls)) + "]"


def _shown(address: str, url: str) -> str:
    return f"{json.dumps(address)}(resolved from {json.dumps(url)})"
