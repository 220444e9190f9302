"""Client endpoints from DNS, for `etcdctl --discovery-srv` with both APIs.

Upstream: endpointsFromFlagValue, getDiscoveredEndpoints.
"""

import sys
from functools import partial

from etcdkit.client.discovery import find_urls
from etcdkit.transport.srv import Dns


def find_endpoints(domain: str, service_name: str, *, is_insecure: bool, dns: Dns | None = None) -> list[str]:
    """Return the URLs to use, and name the ignored ones on standard error. Raise LookupFailed."""
    warn = partial(print, file=sys.stderr, flush=True)
    return find_urls(domain, service_name, is_insecure=is_insecure, warn=warn, dns=dns)
