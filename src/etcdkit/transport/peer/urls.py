"""The URLs of one peer, and which one to use: the one that last worked; after a failure the next one."""

from collections.abc import Sequence
from urllib.parse import urlsplit

from etcdkit.base.go.urls import SCHEMES, SOCKET_SCHEMES, Url, UrlError, join_host_port


def parse_peer_url(text: str) -> Url:
    """Return the URL's parts, or raise UrlError."""
    if any(not " " < letter < "\x7f" for letter in text):
        raise UrlError(f"{text!r}: a URL of plain letters is needed")
    try:
        parts = urlsplit(text)
        host, port = parts.hostname or "", parts.port
    except ValueError as error:
        raise UrlError(f"{text}: {error}") from None
    if parts.scheme not in SCHEMES:
        raise UrlError(f"{text}: the scheme must be one of {', '.join(SCHEMES)}")
    if parts.scheme in SOCKET_SCHEMES:
        return Url(parts.scheme, parts.netloc, parts.path)
    if not host or port is None:
        raise UrlError(f"{text}: a host and a port are needed")
    return Url(parts.scheme, join_host_port(host, port), "")


class UrlPicker:
    """Selects one of a peer's URLs. Shared by all connections to the peer; never empty."""

    def __init__(self, urls: Sequence[str]) -> None:
        self.update(urls)

    def update(self, urls: Sequence[str]) -> None:
        """Replace the URLs. Raise UrlError and change nothing if one is not valid, or if there are none."""
        parsed = [parse_peer_url(text) for text in urls]
        if not parsed:
            raise UrlError("a peer without URLs")
        self.urls = parsed
        self._picked = 0

    def pick(self) -> Url:
        return self.urls[self._picked]

    def unreachable(self, url: Url) -> None:
        """Select the next URL, if `url` is still the selected one."""
        if self.urls[self._picked] == url:
            self._picked = (self._picked + 1) % len(self.urls)
