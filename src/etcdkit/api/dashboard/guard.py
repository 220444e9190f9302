"""The guard of the dashboard: which HTTP requests are answered at all, before anybody asks for a user.

A browser sends requests of every page that its user has open. So the dashboard must know its own page:

    header X-Etcd-Dashboard   other origins cannot send it: the browser would ask first, and nothing here permits it
    Origin, Sec-Fetch-Site    if the browser sends them, they must name this very origin
    Host                      a name that an attacker points to this machine (DNS rebinding, CVE-2018-5702) is refused

A member expects the header with the value 1. `etcdctl dashboard` lends its user to every caller, so there the value
is a secret that only the printed URL contains; without it, another program on the machine gets 403.
"""

import hmac
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from etcdkit.api.ops.host_name import host_name

HEADER: Final = "x-etcd-dashboard"
# What a member expects in the header.
ANY_PAGE_OF_OURS: Final = "1"


class GuardRefusal(NamedTuple):
    """Why a request is not answered."""

    status: int
    text: str


class Guard:
    """Decides which requests come from our page. `headers` have names in lower case."""

    def __init__(self, secret: str, is_host_known: Callable[[str], bool]) -> None:
        self._secret = secret.encode()
        self._is_host_known = is_host_known

    def check_host(self, headers: Mapping[str, str], *, is_secure: bool) -> GuardRefusal | None:
        """Return a refusal if the Host is unknown. With TLS the certificate has shown already who we are."""
        host = headers.get("host", "")
        if is_secure or self._is_host_known(host):
            return None
        return GuardRefusal(421, f"The dashboard is not known under the host name {host_name(host)!r} (DNS rebinding).")

    def check_page(self, headers: Mapping[str, str], *, is_secure: bool) -> GuardRefusal | None:
        """Return a refusal unless the request comes from our page."""
        if not hmac.compare_digest(headers.get(HEADER, "").encode(), self._secret):
            return GuardRefusal(
                403, f"Only the dashboard's own page may ask this: the header {HEADER} is missing or wrong."
            )
        own = f"{'https' if is_secure else 'http'}://{headers.get('host', '')}"
        if headers.get("origin", own) != own or headers.get("sec-fetch-site", "same-origin") != "same-origin":
            return GuardRefusal(403, "Pages of other origins may not ask the dashboard.")
        return None
