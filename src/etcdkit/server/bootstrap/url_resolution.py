"""Compares two lists of peer URLs; if the texts differ, host names are resolved to addresses.

Upstream: pkg/netutil.URLStringsEqual.
"""

import asyncio
from collections.abc import Sequence
from typing import Final
from urllib.parse import urlsplit

from etcdkit.base.go.urls import join_host_port
from etcdkit.server.bootstrap.url_match import find_difference, has_host_name
from etcdkit.transport.host_names import resolve

# Upstream's timeout for resolving names.
RESOLVE_SECONDS_MAX: Final = 30.0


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


async def _resolve(url: str) -> str:
    if not has_host_name(url):
        return url
    parts = urlsplit(url)
    addresses = await resolve(parts.hostname or "")
    return f"{parts.scheme}://{join_host_port(addresses[0], str(parts.port))}"
