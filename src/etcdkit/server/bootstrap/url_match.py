"""Compares two lists of peer URLs, without a look-up of host names (url_resolution.py).

Upstream: pkg/netutil.URLStringsEqual.
"""

import json
from collections.abc import Mapping, Sequence
from urllib.parse import urlsplit

from etcdkit.base.go.urls import is_address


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


def has_host_name(url: str) -> bool:
    """Return whether `wait_difference` would resolve this URL."""
    parts = urlsplit(url)
    if parts.scheme in ("unix", "unixs"):
        return False  # a file, not a host
    return parts.hostname != "localhost" and not is_address(parts.hostname or "")


def _sorted(urls: Sequence[str], resolved: Mapping[str, str]) -> list[tuple[str, str]]:
    return sorted((resolved.get(url, url), url) for url in urls)


def _list(urls: Sequence[str]) -> str:
    return "[" + " ".join(map(json.dumps, urls)) + "]"


def _shown(address: str, url: str) -> str:
    return f"{json.dumps(address)}(resolved from {json.dumps(url)})"
