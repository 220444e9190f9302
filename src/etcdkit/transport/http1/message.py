"""Parses an HTTP/1.1 response, without a socket.

    parser = AnswerParser()
    while not parser.is_complete:                     # or until the end, if `ends_with_connection`
        body += parser.feed(connection.receive())

`http1.client_connection` uses it. httptools would keep any amount, so the parser limits what an answer may cost.
"""

from math import inf
from typing import Final

import httptools

from etcdkit.transport.http1.request_head import HttpAnswer as HttpAnswer
from etcdkit.transport.http1.request_head import HttpFailed as HttpFailed

# As much as our own server takes (transport.http1.server).
HEAD_BYTES_MAX: Final = 64 * 1024
# A chunk of one byte costs six: legal, and as bad as it may get.
OVERHEAD_PER_BODY_BYTE: Final = 8
CUT_OFF_TEXT: Final = "unexpected EOF: the connection was closed before the answer was complete"


class AnswerParser:
    """Parses one answer. httptools calls the `on_` methods."""

    def __init__(self, *, has_body: bool = True, body_bytes_max: float = inf) -> None:
        """`has_body` is False for the answer to HEAD, whatever length that tells."""
        self._parser = httptools.HttpResponseParser(self)
        self._has_body = has_body
        self._body_bytes_max = body_bytes_max
        self._body_bytes = 0
        self._pieces: list[bytes] = []  # Of the body; empty between two calls of `feed`.
        self._overhead_bytes_left = HEAD_BYTES_MAX  # Each byte of the body allows for more.
        self.has_head = False  # Invariant: if so, `status` and `fields` are those of the answer.
        self.is_complete = False
        self.keeps_alive = False  # Whether the connection may carry another request after the answer.
        self.status = 0
        self.fields: list[tuple[bytes, bytes]] = []  # Names in lower case.

    @property
    def headers(self) -> dict[str, str]:
        """The fields by name; of equal ones the last."""
        return {name.decode("latin-1"): value.decode("latin-1") for name, value in self.fields}

    def feed(self, data: bytes) -> bytes:
        """Take what was received and return what it has of the body. Raise HttpFailed."""
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            if not self.is_complete:
                raise HttpFailed(f"malformed HTTP answer: {error}") from None
            self.keeps_alive = False
        body = b"".join(self._pieces)
        self._pieces.clear()
        self._body_bytes += len(body)
        self._overhead_bytes_left += (1 + OVERHEAD_PER_BODY_BYTE) * len(body) - len(data)
        if self._body_bytes > self._body_bytes_max:
            raise HttpFailed(f"the body of an answer is longer than {self._body_bytes_max:.0f} bytes")
        if self._overhead_bytes_left < 0 and not self.is_complete:
            if not self.has_head:
                raise HttpFailed("the head of an answer is longer than allowed")
            raise HttpFailed(f"an answer with {self._body_bytes} bytes of body takes too many bytes")
        return body

    @property
    def ends_with_connection(self) -> bool:
        """Whether the head has come, and gives no length of the body."""
        return self.has_head and not any(name in (b"content-length", b"transfer-encoding") for name, _ in self.fields)

    # -- called by httptools

    def on_message_begin(self) -> None:
        if self.is_complete:  # An answer without a request: later answers could not be matched with theirs.
            self.keeps_alive = False

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self.has_head:  # no trailers
            self.fields.append((name.lower(), value))

    def on_headers_complete(self) -> None:
        if self.has_head:
            return
        self.status = self._parser.get_status_code()
        if self.status < 200:  # 100 Continue: the answer is still to come
            self.fields.clear()
            return
        self.has_head = True
        self.keeps_alive = self._parser.should_keep_alive()
        self.is_complete = not self._has_body

    def on_body(self, piece: bytes) -> None:
        if self.is_complete:  # behind the answer to HEAD
            self.keeps_alive = False
        else:
            self._pieces.append(piece)

    def on_message_complete(self) -> None:
        self.is_complete = self.has_head
