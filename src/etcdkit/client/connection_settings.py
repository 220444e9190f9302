"""What the settings of a connection mean, for etcdctl and the Python client alike: login, TLS and DNS discovery.

Each of the two collects the settings, and words the errors, in its own way. etcdctl loads this module at every start,
so it imports nothing more.
"""

from collections.abc import Callable, Collection, Mapping

from etcdkit.base.go.text import FALSE_TEXTS, TRUE_TEXTS


class NoEndpointWithTls(Exception):
    """DNS lists only endpoints that are ignored, and no others were named. The default may be another cluster."""


class ConnectionSettings:
    """`texts` has the settings by the names of etcdctl's flags. `own` names those that do not come from a context."""

    def __init__(self, texts: Mapping[str, str], own: Collection[str]) -> None:
        self.ca, self.cert, self.key = (texts.get(name, "") for name in ("cacert", "cert", "key"))
        self.verifies = texts.get("insecure-skip-tls-verify") not in TRUE_TEXTS
        self.has_tls = bool(self.ca or self.cert) or texts.get("insecure-transport") in FALSE_TEXTS
        self.domain, self.service_name = texts.get("discovery-srv", ""), texts.get("discovery-srv-name", "")
        # The name that the servers' certificates must have; empty for the host of each endpoint.
        self.server_name = self.domain if texts.get("insecure-discovery") in FALSE_TEXTS else ""
        # Own endpoints replace the servers of a context's domain, but not the name in certificates.
        self._asks_dns = bool(self.domain) and ("discovery-srv" in own or "endpoints" not in own)

    def discover(self, look_up: Callable[[str, str], list[str]], *, has_endpoints: bool) -> list[str]:
        """Return what `look_up` finds for domain and service name. If that is nothing, the named endpoints apply."""
        if not self._asks_dns:
            return []
        found = look_up(self.domain, self.service_name)
        if not (found or has_endpoints):
            raise NoEndpointWithTls(f"the SRV records of {self.domain} list no endpoint with TLS")
        return found


def split_login(user: bytes, password: bytes) -> tuple[bytes, bytes | None]:
    """Return name and password. Without a password, `user` may be `name:password`; if it is not, there is None."""
    if password:
        return user, password
    name, colon, password = user.partition(b":")
    return name, password if colon else None
