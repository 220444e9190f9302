"""A fast path for plain HTTP/1.1 requests, without an ASGI application: nearly everything that v2 clients send.

    bytes read = one whole plain request  ->  HttpRequest  ->  PlainService of the path  ->  PlainReply  ->  one write

All other requests go through server.py and the application: a body that is slow or of unknown length, escapes in
the path, two requests in one read, a long head, header fields that change what the connection does.

Clients send the same headers with each request, and many repeat whole requests. So parsed headers and requests are
cached; the service may store its answer with a cached request.

uvicorn and Starlette would take most of a v2 request's time. The price is this second parser, which accepts only
unambiguous requests. Streams, browsers' requests and all requests under v2 authentication are not plain.
"""

import re
import time
from collections.abc import Callable
from http import HTTPStatus
from typing import ClassVar, Final, Protocol

# Limit for the body of every HTTP request: the largest gRPC message (2 MiB) as base64 inside JSON.
BODY_BYTES_MAX: Final = 4 * 1024 * 1024
BODY_TOO_LARGE_TEXT: Final = b"request body is too large\n"

# Paths that Go's mux would redirect (`//`, `/./`) are not plain.
_FIRST_LINE: Final = re.compile(
    rb"""(GET|PUT|POST|DELETE) ((?:/[\w~@!$&'()*+,;=:-][\w.~@!$&'()*+,;=:-]*)+/?)(?:\?([!"$-~]*))? HTTP/1\.1\r\n"""
)
_NAME: Final = re.compile(rb"[A-Za-z0-9-]+")
_VALUE: Final = re.compile(rb"[\t -~]*")
# They change how the request or the connection must be read.
_SPECIAL_NAMES: Final = frozenset((b"transfer-encoding", b"expect", b"upgrade", b"trailer"))
# Longer heads take milliseconds here, and httptools is fast.
_HEAD_BYTES_MAX: Final = 2048
_REMEMBERED_MAX: Final = 1000

_STATUS_LINES: Final = {
    status.value: f"HTTP/1.1 {status.value} {status.phrase}\r\n".encode() for status in HTTPStatus if status >= 200
}


class PlainAnswer:
    """The bytes that were sent, and the server's `state` at that time: they are valid while the state is the same."""

    __slots__ = ("state", "sent")

    def __init__(self, state: object, sent: bytes) -> None:
        self.state = state
        self.sent = sent


class HttpRequest:
    """A request. `path` is decoded, with invalid UTF-8 as lone surrogates. Names of `headers` are lower case."""

    __slots__ = ("method", "path", "query", "headers", "body", "common_name", "username", "answer")

    def __init__(
        self,
        *,
        method: str,
        path: str,
        query: bytes = b"",
        headers: dict[bytes, bytes] | None = None,
        body: bytes = b"",
        common_name: str | None = None,
    ) -> None:
        self.method = method
        self.path = path
        self.query = query
        self.headers: dict[bytes, bytes] = {} if headers is None else headers
        self.body = body
        self.common_name = common_name  # of the client certificate
        self.username = ""  # the service sets it once it has checked the user
        self.answer: PlainAnswer | None = None


class _Header:
    """Parsed header fields. `body_bytes` is -1 if they are not plain."""

    __slots__ = ("fields", "body_bytes")

    def __init__(self, fields: dict[bytes, bytes], body_bytes: int) -> None:
        self.fields = fields
        self.body_bytes = body_bytes


class _Head:
    """A parsed head: the request without its body."""

    __slots__ = ("request", "body_bytes")

    def __init__(self, request: HttpRequest, body_bytes: int) -> None:
        self.request = request
        self.body_bytes = body_bytes


class PlainReader:
    """Parses the plain requests of all connections of a server."""

    def __init__(self) -> None:
        self._headers: dict[bytes, _Header] = {}
        self._heads: dict[bytes, _Head] = {}

    def read(self, data: bytes) -> HttpRequest | None:
        """Return the request in `data`; None if it is not plain, not complete, or more than one."""
        end = data.find(b"\r\n\r\n", 0, _HEAD_BYTES_MAX) + 4
        if end < 4:
            return None
        head = self._heads.get(data[:end]) or self._read_head(data[:end])
        if head is None or head.body_bytes != len(data) - end:
            return None
        known = head.request
        if not head.body_bytes:
            return known
        return HttpRequest(
            method=known.method, path=known.path, query=known.query, headers=known.headers, body=data[end:]
        )

    def count_missing_bytes(self, data: bytes) -> int:
        """Return how much of its body `data` lacks, if it has a plain head that `read` has seen; else 0."""
        end = data.find(b"\r\n\r\n", 0, _HEAD_BYTES_MAX) + 4
        head = self._heads.get(data[:end])
        return 0 if head is None else max(end + head.body_bytes - len(data), 0)

    def _read_head(self, data: bytes) -> _Head | None:
        line = _FIRST_LINE.match(data)
        if line is None or line.end() > len(data) - 4:  # no header fields, not even Host
            return None
        header = self._read_header(data[line.end() : -4])
        if header.body_bytes < 0:
            return None
        method, path, query = line.groups()
        request = HttpRequest(method=method.decode(), path=path.decode(), query=query or b"", headers=header.fields)
        if len(self._heads) >= _REMEMBERED_MAX:
            self._heads.clear()
        head = self._heads[data] = _Head(request, header.body_bytes)
        return head

    def _read_header(self, text: bytes) -> _Header:
        header = self._headers.get(text)
        if header is None:
            header = _parse_header(text)
            if len(self._headers) >= _REMEMBERED_MAX:
                self._headers.clear()
            self._headers[text] = header
        return header


def _parse_header(text: bytes) -> _Header:
    fields: dict[bytes, bytes] = {}
    for line in text.split(b"\r\n"):
        name, colon, value = line.partition(b":")
        name = name.lower()
        if not colon or name in fields or not _NAME.fullmatch(name) or not _VALUE.fullmatch(value):
            return _Header(fields, -1)
        fields[name] = value.strip(b" \t")
    length = fields.get(b"content-length", b"0")
    is_plain = (
        b"host" in fields
        and _SPECIAL_NAMES.isdisjoint(fields)
        and fields.get(b"connection", b"keep-alive").lower() == b"keep-alive"
        and length.isdigit()
        and len(length) < 10
    )
    return _Header(fields, int(length) if is_plain else -1)


class PlainReply:
    """The response side of one connection."""

    def __init__(self, write: Callable[[bytes], object], *, is_secure: bool) -> None:
        self.is_secure = is_secure  # the connection has TLS
        self.peer = ""  # the client's address and port
        self.common_name: str | None = None  # of the client certificate
        self.is_open = False  # a response is in progress
        self.is_streamed = False  # its length is not known, nor when it ends
        self.on_gone: Callable[[], object] = _nothing  # called if the client disconnects before the end
        self.on_finished: Callable[[], object] | None = None  # called after each response
        self._write = write

    def open(self) -> None:
        self.is_open, self.is_streamed, self.on_gone = True, False, _nothing

    def send(self, status: int, fields: bytes, body: bytes) -> bytes:
        """Send a whole response; `fields` are complete header lines. Return all of its bytes."""
        length = b"Content-Length: %d\r\n\r\n" % len(body)
        answer = b"".join((_STATUS_LINES[status], fields, date_line(), length, body))
        self.send_again(answer)
        return answer

    def send_again(self, answer: bytes) -> None:
        """Send bytes that `send` has returned before."""
        if self.is_open:
            self._write(answer)
            self._finish()

    def start(self, status: int, fields: bytes) -> None:
        """Begin a response of unknown length: it is sent in chunks."""
        if self.is_open:
            self.is_streamed = True
            self._write(b"".join((_STATUS_LINES[status], fields, date_line(), b"Transfer-Encoding: chunked\r\n\r\n")))

    def end(self, piece: bytes) -> None:
        """Send the body of a response that `start` has begun."""
        if self.is_open:
            if piece is not _LAST.piece:
                _LAST.piece, _LAST.chunks = piece, _chunk(piece) + b"0\r\n\r\n"
            self._write(_LAST.chunks)
            self._finish()

    def lose(self) -> None:
        """The client has disconnected."""
        if self.is_open:
            self.is_open = False
            self.on_gone()
        self.on_gone, self.on_finished = _nothing, None  # they refer to this object

    def _finish(self) -> None:
        self.is_open = False
        if self.on_finished is not None:
            self.on_finished()


class PlainService(Protocol):
    """Answers plain requests."""

    def serve(self, request: HttpRequest, reply: PlainReply) -> bool:
        """Begin to answer, now or later. False: nothing was done, and the request takes the usual path."""


class PlainFront:
    """Receives the bytes of one connection: answers plain requests, and gives everything else to `others`.

    Python's protocol object needs 5 us to find out that a request is plain, as much as the answer to a read.
    """

    def __init__(self, reader: PlainReader, service: PlainService, others: Callable[[bytes], object]) -> None:
        self.reply: PlainReply | None = None
        self.is_ahead = False  # the last request was plain, and nothing that came before waits
        self._reader = reader
        self._service = service
        self._others = others

    def data_received(self, data: bytes) -> None:
        if not self.is_ahead or self.reply is None or self.reply.is_open or not self.serve(data):
            self._others(data)

    def serve(self, data: bytes) -> bool:
        """Begin to answer `data` if it is one plain request that needs no application; return whether it was."""
        assert self.reply is not None
        request = self._reader.read(data)
        self.is_ahead = True  # before the answer: writing it may find that the client reads too slowly
        if request is not None and self._service.serve(request, self.reply):
            return True
        self.is_ahead = False
        return False


class _LastPiece:
    """The last piece that ended a response, and its chunks: usually many clients wait for the same event."""

    def __init__(self) -> None:
        self.piece = b""
        self.chunks = b"0\r\n\r\n"


_LAST: Final = _LastPiece()


def _chunk(piece: bytes) -> bytes:
    return b"%x\r\n%s\r\n" % (len(piece), piece) if piece else b""


class _Date:
    """The cached Date line and its second."""

    second: ClassVar[int] = 0
    line: ClassVar[bytes] = b""


def date_line() -> bytes:
    """Return the Date header line."""
    now = int(time.time())
    if now != _Date.second:
        # Imported here: a member without HTTP/1.1 clients needs none of its 15 modules.
        from email.utils import formatdate

        _Date.second, _Date.line = now, f"Date: {formatdate(now, usegmt=True)}\r\n".encode()
    return _Date.line


def http_date() -> bytes:
    """Return the present time as header fields have it."""
    return date_line()[len(b"Date: ") : -len(b"\r\n")]


def _nothing() -> None:
    """The default of `on_gone`."""
