"""Looks up SRV records as Go's resolver does, for members, proxies and clients."""

import io
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from etcdkit.base.go.urls import is_address, join_host_port
from etcdkit.transport.host_names import resolve

if TYPE_CHECKING:
    from dns.asyncresolver import Resolver
    from dns.resolver import Answer

# Go's resolver tries each of up to three servers twice, for 5 s each.
LOOKUP_SECONDS_MAX: Final = 30.0
RESOLV_CONF: Final = Path("/etc/resolv.conf")
# For a resolv.conf that names none, as in Go.
NAME_SERVERS_DEFAULT: Final = ("127.0.0.1", "::1")

type Address = tuple[str, int]


class SrvTarget(NamedTuple):
    """The target of an SRV record. The lowest priority number is preferred, then the weight decides."""

    host: str
    port: int
    priority: int = 0
    weight: int = 0

    @property
    def address(self) -> str:
        return join_host_port(self.host, self.port)


class LookupFailed(Exception):
    """The DNS lookup failed; `str()` is the reason."""


def _names_to_try(resolver: Resolver, name: str) -> list[str]:
    """Return the absolute names for `name` in the order of resolv.conf(5): by `search` or `domain`, and `ndots`."""
    if name.endswith("."):
        return [name]
    searched = [f"{name}.{suffix}" for suffix in resolver.search or [resolver.domain] if str(suffix) != "."]
    is_tried_first = name.count(".") >= (1 if resolver.ndots is None else resolver.ndots)
    return [f"{name}.", *searched] if is_tried_first else [*searched, f"{name}."]


def read_resolver(path: Path) -> Resolver:
    """Return the resolver of a resolv.conf. Like Go and the C library, skip what is invalid; dnspython would fail."""
    import dns.asyncresolver
    import dns.exception
    import dns.inet

    resolver = dns.asyncresolver.Resolver(configure=False)
    servers: list[str] = []
    lines: list[str] = []
    with suppress(OSError):
        lines = path.read_text("utf-8-sig", errors="replace").splitlines()
    for line in lines:
        words = line.split()
        if words[:1] == ["nameserver"]:
            servers += filter(dns.inet.is_address, words[1:2])
            continue
        with suppress(dns.exception.DNSException):  # dnspython requires a server in each text
            resolver.read_resolv_conf(io.StringIO(f"{line}\nnameserver {NAME_SERVERS_DEFAULT[0]}"))
    resolver.nameservers = servers or list(NAME_SERVERS_DEFAULT)
    return resolver


class Dns:
    """A DNS client that uses the system's resolver, or a given one."""

    def __init__(self, resolver: Resolver | None = None, *, seconds_max: float = LOOKUP_SECONDS_MAX) -> None:
        self._resolver = resolver
        self._seconds_max = seconds_max

    async def find_targets(self, name: str) -> list[SrvTarget]:
        """Return the targets of an SRV name, in the order of preference. Raise LookupFailed."""
        # Imported here because the library is large and most members do not use DNS discovery.
        import dns.exception
        import dns.resolver

        try:
            resolver = self._resolver or read_resolver(RESOLV_CONF)
            answer = await self._search(resolver, name)
        except dns.resolver.NXDOMAIN, dns.resolver.NoAnswer:
            raise LookupFailed(f"lookup {name}: no such host") from None
        except (dns.exception.DNSException, OSError) as error:
            raise LookupFailed(f"lookup {name}: {str(error) or type(error).__name__}") from None
        records = sorted(answer, key=lambda record: (record.priority, -record.weight, str(record.target), record.port))
        records = [record for record in records if str(record.target) != "."]  # RFC 2782
        if not records:
            raise LookupFailed(f'lookup {name}: the service is not available (the target is ".")')
        return [
            SrvTarget(str(record.target).rstrip("."), record.port, record.priority, record.weight) for record in records
        ]

    async def _search(self, resolver: Resolver, name: str) -> Answer:
        """Return the SRV records of the first name of the search list that has some.

        dnspython's own search ends at a name that exists without such records, or whose server fails; Go's goes on.
        """
        import dns.exception
        import dns.resolver

        errors: list[dns.exception.DNSException] = []
        for candidate in _names_to_try(resolver, name):
            try:
                return await resolver.resolve(candidate, "SRV", lifetime=self._seconds_max)
            except dns.exception.DNSException as error:
                errors.append(error)
        # A server's failure says more than the names that do not exist.
        failures = (dns.resolver.NoNameservers, dns.exception.Timeout)
        raise next((each for each in errors if isinstance(each, failures)), errors[0])

    async def find_address(self, host: str, port: int) -> Address:
        """Return the address of a host name, IPv4 if it has both kinds. Raise LookupFailed."""
        import dns.exception

        try:
            if self._resolver is None or is_address(host):
                return (await resolve(host))[0], port
            answer = await self._resolver.resolve_name(host, lifetime=self._seconds_max)
        except (dns.exception.DNSException, OSError) as error:
            raise LookupFailed(f"lookup {host}: {str(error) or type(error).__name__}") from None
        return min(answer.addresses(), key=lambda address: ":" in address), port
