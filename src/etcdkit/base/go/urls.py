"""Parser for URL lists in flags, with etcd's rules and error texts.

A member's URL is `scheme://host:port` without a path; `unix` and `unixs` URLs name a socket. etcd parses with Go's
net/url, and keeps the list sorted and without duplicates, because member ids are computed from it.

Upstream: client/pkg/types.NewURLs, embed.checkBindURLs and checkHostURLs.
"""

import ipaddress
import json
import re
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from etcdkit.base.certificates.socket_name import certificate_name
from etcdkit.base.go.text import SPACES

# Of one member. A request could have 300,000, which take seconds to check.
URLS_MAX: Final = 1000
SCHEMES: Final = ("http", "https", "unix", "unixs")
SOCKET_SCHEMES: Final = ("unix", "unixs")
_SCHEME: Final = re.compile(r"[A-Za-z][A-Za-z0-9+.\-]*:")
# Go's shouldEscape in host mode: all but these characters may be in a host name unescaped. (A set of those that may be
# would take 8 ms to compile, at each start.)
_HOST: Final = re.compile(r"[^\x00-\x20#/?@\\^`{|}\x7f]*")
_BAD_ESCAPE: Final = re.compile(r"%(?![0-9A-Fa-f]{2}).{0,2}", re.DOTALL)
_PORT: Final = re.compile(r":\d*", re.ASCII)


class UrlError(ValueError):
    """The text is not a valid URL for a member; `str()` is etcd's text."""


class Url(NamedTuple):
    scheme: str
    host: str  # with port, as written
    path: str

    @property
    def is_socket(self) -> bool:
        """Whether it names a unix socket."""
        return self.scheme in SOCKET_SCHEMES

    @property
    def is_secure(self) -> bool:
        """Whether it uses TLS."""
        return self.scheme in ("https", "unixs")

    @property
    def address(self) -> str:
        """The address to listen on: `host:port`, or a socket's path (`unix://a:1` is the file `a:1`, as in etcd)."""
        return self.host + self.path if self.is_socket else self.host

    @property
    def hostname(self) -> str:
        """The host. For a socket, the name in its certificate: the file name up to a colon."""
        if self.is_socket:
            return certificate_name(self.address)
        return split_host_port(self.host)[0]

    @property
    def port(self) -> str:
        return split_host_port(self.host)[1]


def parse_urls(text: str) -> tuple[str, ...]:
    """Return the comma-separated URLs of `text`, sorted and without duplicates."""
    return tuple(sorted(set(read_urls(text.split(",")))))


def read_urls(texts: Sequence[str]) -> tuple[str, ...]:
    """Return a member's URLs in their stored form: sorted, with duplicates."""
    if not texts:
        raise UrlError("no valid URLs given")
    if len(texts) > URLS_MAX:
        raise UrlError(f"more than {URLS_MAX} URLs given")
    items = [text.strip(SPACES) for text in texts]
    for item in items:
        check_url(item)
    return tuple(sorted(_with_lower_scheme(item) for item in items))


def _with_lower_scheme(text: str) -> str:
    scheme, colon, rest = text.partition(":")
    return scheme.lower() + colon + rest


def check_url(text: str) -> None:
    """Raise UrlError unless `text` is the URL of a member."""
    url = parse_url(text)
    if url.scheme not in SCHEMES:
        raise UrlError(f"URL scheme must be http, https, unix, or unixs: {text}")
    if url.is_socket:
        if not url.address:
            raise UrlError(f'URL address does not have the form "host:port": {text}')
        return
    try:
        split_host_port(url.host)
    except ValueError:
        raise UrlError(f'URL address does not have the form "host:port": {text}') from None
    if url.path:
        raise UrlError(f"URL must not contain a path: {text}")


def parse_url(text: str) -> Url:
    """Return the needed parts of a URL. Raise UrlError with the texts of Go's net/url."""
    if any(ord(character) < 0x20 or ord(character) == 0x7F for character in text):
        raise _parse_error(text, "net/url: invalid control character in URL")
    rest = text.partition("#")[0].partition("?")[0]
    if rest.startswith(":"):
        raise _parse_error(text, "missing protocol scheme")
    match = _SCHEME.match(rest)
    scheme = match[0][:-1].lower() if match else ""
    rest = rest[match.end() :] if match else rest
    if not rest.startswith("/"):
        if scheme:
            return Url(scheme, "", "")  # opaque, as in localhost:2379
        if ":" in rest.partition("/")[0]:
            raise _parse_error(text, "first path segment in URL cannot contain colon")
        _check_path(text, rest)
        return Url("", "", rest)
    if not rest.startswith("//"):
        _check_path(text, rest)
        return Url(scheme, "", rest)
    authority, slash, path = rest[2:].partition("/")
    host = authority.rpartition("@")[2]
    _check_host(text, host)
    _check_path(text, path)
    return Url(scheme, host, slash + path)


def _check_host(text: str, host: str) -> None:
    if host.startswith("["):
        end = host.rfind("]")
        if end < 0:
            raise _parse_error(text, "missing ']' in host")
        port = host[end + 1 :]
    else:
        colon = host.rfind(":")
        port = host[colon:] if colon >= 0 else ""
    escape = host.find("%")
    if escape >= 0 and not host.startswith("["):
        raise _parse_error(text, f"invalid URL escape {json.dumps(host[escape : escape + 3])}")
    if port and not _PORT.fullmatch(port):
        raise _parse_error(text, f"invalid port {json.dumps(port)} after host")
    allowed = _HOST.match(host)
    if allowed is None or allowed.end() != len(host):
        bad = host[allowed.end() if allowed else 0]
        raise _parse_error(text, f"invalid character {json.dumps(bad)} in host name")


def _check_path(text: str, path: str) -> None:
    escape = _BAD_ESCAPE.search(path)
    if escape is not None:
        raise _parse_error(text, f"invalid URL escape {json.dumps(escape[0], ensure_ascii=False)}")


def _parse_error(text: str, reason: str) -> UrlError:
    return UrlError(f"parse {json.dumps(text, ensure_ascii=False)}: {reason}")


def split_host_port(host: str) -> tuple[str, str]:
    """Return host and port of `host:port` or `[v6]:port`. Raise ValueError if there is no port."""
    if host.startswith("["):
        name, bracket, port = host[1:].partition("]")
        if not bracket or not port.startswith(":"):
            raise ValueError(f"no port in {host}")
        return name, port[1:]
    name, colon, port = host.rpartition(":")
    if not colon or ":" in name:
        raise ValueError(f"no port in {host}")
    return name, port


def join_host_port(host: str, port: int | str) -> str:
    """Return `host:port`, with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def is_address(host: str) -> bool:
    """Return whether `host` is an IP address."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def is_unspecified(text: str) -> bool:
    """Return whether a URL has the host 0.0.0.0 or [::], which leads each client to its own machine."""
    address = _find_address(text)
    return address is not None and address.is_unspecified


def is_local(text: str) -> bool:
    """Return whether a URL names loopback or a unix socket."""
    address = _find_address(text)
    return text.partition(":")[0] in SOCKET_SCHEMES or (address is not None and address.is_loopback)


def _find_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Return the IP address of a URL or of `host:port`; None if that needs DNS, or the text is not valid."""
    try:
        host = split_host_port(text.rpartition("://")[2])[0]
        return ipaddress.ip_address("127.0.0.1" if host == "localhost" else host)
    except ValueError:
        return None


def check_bind_urls(urls: Iterable[str]) -> None:
    """Raise UrlError if a URL cannot be listened on: its host must be an IP address or localhost."""
    for text in urls:
        url = parse_url(text)
        if not (url.is_socket or url.hostname == "localhost" or is_address(url.hostname)):
            raise UrlError(f"expected IP in URL for binding ({text})")


def check_host_urls(urls: Iterable[str]) -> None:
    """Raise UrlError if a URL has no host: clients could not connect to it."""
    for text in urls:
        url = parse_url(text)
        if not url.is_socket and not url.hostname:
            raise UrlError(f"unexpected empty host ({text})")
