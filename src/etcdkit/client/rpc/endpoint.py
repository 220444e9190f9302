"""An endpoint in the forms `host:port`, `http://host:port`, `https://host:port`, `unix:///path` and `unixs://path`.

The scheme selects TLS: http and unix never use it, https and unixs always do, and a bare `host:port` uses it if the
client has a TLS configuration.
"""

from collections.abc import Sequence
from typing import Final

TLS_NEVER: Final = 0
TLS_IF_CONFIGURED: Final = 1
TLS_ALWAYS: Final = 2

CLEAR_PASSWORD_TEXT: Final = "%s would get the password unencrypted: use https, or remove the TLS settings"
_TLS_OF_SCHEME: Final = {"http": TLS_NEVER, "https": TLS_ALWAYS, "unix": TLS_NEVER, "unixs": TLS_ALWAYS}


class Endpoint:
    """One server. `address` is for the transport, `shown` for log lines and dial errors."""

    __slots__ = ("text", "address", "shown", "network", "tls")

    def __init__(self, text: str) -> None:
        scheme, separator, rest = text.partition("://")
        if not separator and text.startswith(("unix:", "unixs:")):
            scheme, _, rest = text.partition(":")
        elif not separator:
            scheme, rest = "", text
        self.tls = _TLS_OF_SCHEME.get(scheme, TLS_IF_CONFIGURED)
        self.network = "unix" if scheme in ("unix", "unixs") else "tcp"
        if self.network == "tcp" and "@" in rest:  # As in Go, a login in a URL is ignored. Errors must not show it.
            rest = rest.rpartition("@")[2]
            text = f"{scheme}{separator}{rest}"
        self.text = text
        self.shown = rest if self.network == "unix" else rest.partition("/")[0]
        self.address = "unix:" + rest if self.network == "unix" else self.shown
        if scheme and self.address.startswith("["):  # In a URL, the "%" before an IPv6 zone is escaped.
            self.address = self.address.replace("%25", "%", 1)

    def uses_tls(self, configured: bool) -> bool:
        return self.tls == TLS_ALWAYS or (self.tls == TLS_IF_CONFIGURED and configured)

    @property
    def is_exposed(self) -> bool:
        """Whether its traffic crosses a network unencrypted, even if the client has TLS settings."""
        return self.network == "tcp" and self.tls == TLS_NEVER


def choose_member_urls(urls: Sequence[str], *, needs_tls: bool) -> list[str]:
    """Return those URLs of one member that a client may use. If there is none, return all: their error says why."""
    return [url for url in urls if not (needs_tls and Endpoint(url).is_exposed)] or list(urls)
