"""HTTP/1.1 client on a blocking socket: one request per connection. No event loop, since a tool must start fast.

    answer = exchange(parse_url("http://10.0.0.2:2379"), HttpMessage("GET", "/health"), limits=..., tls=...)

The standard library reads the response: etcdctl must work without the libraries of a server. Deadlines hold even if the
server sends slowly. Error texts are those of Go's net/http, since etcdctl prints them.
"""

# Only https needs them.
__lazy_modules__ = ["etcdkit.transport.dial.handshake", "etcdkit.transport.dial.steps", "ssl"]

import io
import socket
import ssl
from collections.abc import Callable, Generator
from contextlib import suppress
from http.client import BadStatusLine, HTTPException, HTTPResponse, IncompleteRead
from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

from etcdkit.base.go.text import quote
from etcdkit.base.go.urls import Url, join_host_port, split_host_port
from etcdkit.base.host.timeouts import system_timeout
from etcdkit.transport.dial.handshake import handshake
from etcdkit.transport.dial.lookup import find_places
from etcdkit.transport.dial.reasons import dial_text, handshake_reason, is_from_openssl
from etcdkit.transport.dial.steps import Wait
from etcdkit.transport.http1.request_head import HttpAnswer, format_head

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

# Returns, for a host name, the TLS context and the name that the certificate must have.
type TlsMaker = Callable[[str], tuple[ssl.SSLContext, str]]

READ_BYTES: Final = 256 * 1024
# The limit of etcd's v3 client for a response (MaxInt32). http.client limits the head.
BODY_BYTES_MAX: Final = (1 << 31) - 1
DEFAULT_PORTS: Final = frozendict({"http": "80", "https": "443"})


class NoResponse(Exception):
    """There is no response. `is_connection`: the server could not be reached, or the connection was cut."""

    def __init__(self, text: str, *, is_connection: bool = False) -> None:
        super().__init__(text)
        self.is_connection = is_connection


class Limits(NamedTuple):
    """Deadlines by time.monotonic, `inf` for none. The first two raise TimeoutError, the last one NoResponse."""

    head: float  # for the head of the response
    whole: float  # for the whole response
    dial: float  # for the connection to each address


class HttpMessage(NamedTuple):
    """One request. `path` is escaped and includes the query; `body` is None if the method has none."""

    method: str
    path: str
    headers: dict[str, str] = {}
    body: bytes | None = None


def exchange(url: Url, message: HttpMessage, *, limits: Limits, tls: TlsMaker) -> HttpAnswer:
    """Send a request to the server of `url`; return its answer, whatever its status. Raise NoResponse, TimeoutError."""
    connection = _connect_tls(url, limits, tls) if url.is_secure else _connect(url, limits)
    with connection:
        # A server that refuses a long body or a certificate answers without reading all. A timeout repeats below.
        with suppress(OSError):
            connection.settimeout(_left(min(limits.head, limits.whole)))
            connection.sendall(_head(url, message) + (message.body or b""))
        return _read_answer(connection, limits)


def _head(url: Url, message: HttpMessage) -> bytes:
    fields = {"Host": url.host, "User-Agent": "etcdkit", "Connection": "close", **message.headers}
    if message.body is not None:
        fields["Content-Length"] = str(len(message.body))
    return format_head(message.method, message.path, fields.items())


def _left(instant: float) -> float | None:
    """Return the seconds until `instant`, or None if there is no limit. Raise TimeoutError if it has passed."""
    if instant == inf:
        return None
    seconds = instant - monotonic()
    if seconds <= 0:
        raise TimeoutError
    return system_timeout(seconds)


def _connect(url: Url, limits: Limits) -> socket.socket:
    if url.is_socket:
        if not hasattr(socket, "AF_UNIX"):
            raise NoResponse("unix sockets do not work on Windows")
        return _dial(socket.AF_UNIX, url.host, url.host, limits)
    if url.scheme not in DEFAULT_PORTS:
        raise NoResponse(f"unsupported protocol scheme {quote(url.scheme.encode())}")
    if not url.host:
        raise NoResponse("http: no Host in request URL")
    host, port = _split_host(url)
    try:
        found = find_places(host, port or DEFAULT_PORTS[url.scheme])
    except (OSError, UnicodeError) as error:
        raise NoResponse(dial_text(f"{host}:{port}", error), is_connection=True) from None
    first: NoResponse | None = None
    for family, address in found:
        try:
            return _dial(family, address, join_host_port(*address[:2]), limits)
        except NoResponse as error:
            first = first or error
    assert first is not None
    raise first


def _split_host(url: Url) -> tuple[str, str]:
    """Return host and port; the latter may be missing."""
    host = url.host.replace("%25", "%", 1)  # In a URL, the "%" before an IPv6 zone is escaped.
    try:
        return split_host_port(host)
    except ValueError:
        return host.strip("[]"), ""


def _dial(family: int, address: tuple[Any, ...] | str, shown: str, limits: Limits) -> socket.socket:
    until = min(limits.head, limits.whole, limits.dial)
    connection = socket.socket(family, socket.SOCK_STREAM)
    try:
        connection.settimeout(_left(until))
        connection.connect(address)
        return connection
    except OSError as error:
        connection.close()
        if isinstance(error, TimeoutError) and until < limits.dial:
            raise
        network = "unix" if isinstance(address, str) else "tcp"
        raise NoResponse(dial_text(shown, error, network), is_connection=True) from None


def _connect_tls(url: Url, limits: Limits, tls: TlsMaker) -> socket.socket:
    def connect() -> Generator[Wait, None, socket.socket]:
        yield from ()  # this socket blocks
        plain = _connect(url, limits)
        plain.settimeout(_left(min(limits.head, limits.whole)))
        return plain

    context, name = tls(url.hostname if url.is_socket else _split_host(url)[0])
    try:
        next(handshake(connect, context, name, ["http/1.1"]))
    except StopIteration as finished:
        return cast(socket.socket, finished.value)
    except ssl.SSLEOFError, ConnectionResetError:
        raise NoResponse("EOF") from None
    except ssl.SSLError as error:
        raise NoResponse(handshake_reason(error)) from None
    raise AssertionError("the handshake of a blocking socket has yielded")


class _Incoming(io.RawIOBase):
    """What the server sends, for http.client to read. Each wait has a limit."""

    def __init__(self, connection: socket.socket, limits: Limits) -> None:
        self._connection = connection
        self._limits = limits
        self._has_begun = False
        self.has_head = False  # Set by the code that reads the head.

    def makefile(self, mode: str) -> io.BufferedReader:
        """http.client calls this, since it expects a socket."""
        return io.BufferedReader(self, READ_BYTES)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: WriteableBuffer) -> int:
        limits = self._limits
        self._connection.settimeout(_left(limits.whole if self.has_head else min(limits.head, limits.whole)))
        try:
            count = self._connection.recv_into(buffer)
        except TimeoutError:
            raise
        except OSError as error:
            raise _read_failure(self._connection, error) from None
        if not count and not self.has_head:
            raise _broken("unexpected EOF") if self._has_begun else NoResponse("EOF")
        self._has_begun = True
        return count


def _read_answer(connection: socket.socket, limits: Limits) -> HttpAnswer:
    incoming = _Incoming(connection, limits)
    with HTTPResponse(cast(socket.socket, incoming)) as response:
        try:
            response.begin()
        except BadStatusLine as error:
            raise _broken(f"malformed HTTP response {quote(error.args[0].rstrip().encode('latin-1'))}") from None
        except HTTPException as error:
            raise _broken(str(error)) from None
        incoming.has_head = True
        headers = {name.lower(): value for name, value in response.getheaders()}
        return HttpAnswer(response.status, headers, _read_body(response))


def _read_body(response: HTTPResponse) -> bytes:
    pieces: list[bytes] = []
    size = 0
    try:
        while piece := response.read(READ_BYTES):
            pieces.append(piece)
            size += len(piece)
            if size > BODY_BYTES_MAX:
                raise _broken(f"the body of an answer is longer than {BODY_BYTES_MAX} bytes")
    except IncompleteRead:
        raise NoResponse("unexpected EOF") from None
    if response.length:  # what a body with a known length still lacks
        raise NoResponse("unexpected EOF")
    return b"".join(pieces)


def _broken(reason: str) -> NoResponse:
    return NoResponse(f"net/http: HTTP/1.x transport connection broken: {reason}")


def _read_failure(connection: socket.socket, error: OSError) -> NoResponse:
    if is_from_openssl(error):  # with TLS 1.3, a server refuses certificates after the handshake
        return NoResponse(handshake_reason(error))
    reason = (error.strerror or str(error)).lower()
    return NoResponse(f"read {_ends(connection)}: read: {reason}", is_connection=True)


def _ends(connection: socket.socket) -> str:
    try:
        near, far = (":".join(map(str, end[:2])) for end in (connection.getsockname(), connection.getpeername()))
    except OSError:  # The connection is closed, and its addresses are unknown.
        return "tcp"
    return f"tcp {near}->{far}"
