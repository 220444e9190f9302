"""Client endpoints from DNS, for `etcdctl --discovery-srv` with both APIs.

Upstream: endpointsFromFlagValue, getDiscoveredEndpoints.
"""

from __future__ import annotations

import asyncio
import sys

from etcdkit.base.go_text import quote_text
from etcdkit.embed.discovery.dns import Dns
from etcdkit.proxy.discovery import look_up


def find_endpoints(domain: str, service_name: str, *, is_insecure: bool, dns: Dns | None = None) -> list[str]:
    """Return the URLs that DNS lists, those with TLS first; only those unless `is_insecure`. Raise LookupFailed."""
    urls = [each.url for each in asyncio.run(look_up(domain, service_name, dns or Dns()))]
    if is_insecure:
        return urls
    for url in urls:
        if url.startswith("http://"):
            print(f"ignoring discovered insecure endpoint {quote_text(url)}", file=sys.stderr, flush=True)
    return [url for url in urls if url.startswith("https://")]
