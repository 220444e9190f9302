"""Finds the client endpoints of a cluster in DNS, for the Python client, etcdctl and the proxies.

    _etcd-client-ssl._tcp.<domain>    https            --discovery-srv-name=x asks for _etcd-client-ssl-x and
    _etcd-client._tcp.<domain>        http             _etcd-client-x

Upstream: client/pkg/srv.GetClient.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from etcdkit.base.go.text import quote_text
from etcdkit.transport.srv import Dns, LookupFailed, SrvTarget


class Discovered:
    """One client endpoint that DNS lists."""

    __slots__ = ("scheme", "target")

    def __init__(self, scheme: str, target: SrvTarget) -> None:
        self.scheme = scheme
        self.target = target

    @property
    def url(self) -> str:
        return f"{self.scheme}://{self.target.address}"


async def look_up(domain: str, service_name: str, dns: Dns) -> list[Discovered]:
    """Return all endpoints, those with TLS first. Raise LookupFailed if there are no records of either kind."""
    suffix = f"-{service_name}" if service_name else ""
    found: list[Discovered] = []
    faults: list[LookupFailed] = []
    for scheme, service in (("https", "etcd-client-ssl"), ("http", "etcd-client")):
        try:
            targets = await dns.find_targets(f"_{service}{suffix}._tcp.{domain}")
        except LookupFailed as error:
            faults.append(error)
        else:
            found += [Discovered(scheme, target) for target in targets]
    if len(faults) == 2:
        raise LookupFailed(f"dns lookup errors: {faults[0]} and {faults[1]}")
    return found


def find_urls(
    domain: str,
    service_name: str,
    *,
    is_insecure: bool,
    warn: Callable[[str], None],
    dns: Dns | None = None,
    timeout: float | None = None,
) -> list[str]:
    """Return the URLs that DNS lists, those with TLS first; only those unless `is_insecure`. Raise LookupFailed."""
    lookup = asyncio.wait_for(look_up(domain, service_name, dns or Dns()), timeout)
    try:
        if _is_loop_running():
            with ThreadPoolExecutor(1) as pool:
                found = pool.submit(asyncio.run, lookup).result()
        else:
            # With a factory, the thread's current event loop stays as it is.
            with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
                found = runner.run(lookup)
    except TimeoutError:
        raise LookupFailed(f"lookup {domain}: i/o timeout") from None
    urls = []
    for each in found:
        if is_insecure or each.scheme == "https":
            urls.append(each.url)
        else:
            warn(f"ignoring discovered insecure endpoint {quote_text(each.url)}")
    return urls


def _is_loop_running() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
