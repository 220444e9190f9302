"""Writes the response of an ASGI application as Go's server does, in place of uvicorn's `send`.

  * It has a Date. Header names are written as Go writes them: scripts grep for `X-Etcd-Index`.
  * HTTP/1.0 has no chunks: a body of unknown length ends with the connection.
  * One chunk may come in several messages (CHUNK_REST_KEY).

uvicorn's object for the request (`cycle`) still reads the body and handles failures, so its flags are kept current.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from etcdkit.transport.http1.gathered import CHUNK_REST_KEY, Gathered
from etcdkit.transport.http1.plain import date_line

if TYPE_CHECKING:
    from starlette.types import Message

_PHRASES: Final = {status.value: status.phrase.encode() for status in HTTPStatus}
_STATUS_LINES: Final = {code: b"HTTP/1.1 %d %s\r\n" % (code, _PHRASES.get(code, b"")) for code in range(100, 600)}
_WORDS: Final = re.compile(rb"[\w-]+")
_find_bad_in_name: Final = re.compile(rb'[\x00-\x20\x7f()<>@,;:\[\]={}\\"]').search
_find_bad_in_value: Final = re.compile(rb"[\x00-\x08\x0a-\x1f\x7f]").search


@lru_cache(maxsize=128)
def _format_field(name: bytes, value: bytes) -> bytes:
    """Return a header line. Most of them are the same in each response."""
    if _find_bad_in_value(value):
        raise RuntimeError("invalid value of an HTTP header")
    if _find_bad_in_name(name):
        raise RuntimeError("invalid name of an HTTP header")
    return b"%b: %b\r\n" % (name.title() if _WORDS.fullmatch(name) else name.lower(), value)


class ResponseWriter:
    """Writes one response. `send` raises RuntimeError for a message that would break the connection's framing."""

    def __init__(self, cycle: Any, out: Gathered, is_last: Callable[[], bool]) -> None:
        """`is_last` returns whether the server wants no further request on this connection."""
        self._cycle = cycle
        self._out = out
        self._is_last = is_last
        self._may_chunk: bool = cycle.scope["http_version"] != "1.0"
        self._has_body: bool = cycle.scope["method"] != "HEAD"
        self._is_chunked = False
        self._is_in_chunk = False
        self._bytes_left = -1  # of the Content-Length, if there is one

    async def send(self, message: Message) -> None:
        cycle = self._cycle
        if cycle.flow.write_paused and not cycle.disconnected:
            await cycle.flow.drain()
        if cycle.disconnected:
            return
        is_started: bool = cycle.response_started
        if cycle.response_complete or message["type"] != (
            "http.response.body" if is_started else "http.response.start"
        ):
            raise RuntimeError(f"unexpected ASGI message {message['type']}")
        if not is_started:
            cycle.response_started = True
            cycle.waiting_for_100_continue = False
            self._write_head(message["status"], message.get("headers", ()))
            return
        if self._has_body:
            self._write_body(bytes(message.get("body", b"")), message.get(CHUNK_REST_KEY, 0))
        if not message.get("more_body", False):
            self._finish()

    def _write_head(self, status: int, headers: Any) -> None:
        parts = [_STATUS_LINES[status]]
        has_close = False
        for name, value in headers:
            line: bytes = _format_field(name, value)
            if line.startswith(b"Content-Length: "):
                self._bytes_left = int(value)
            elif line.startswith(b"Transfer-Encoding: "):
                continue  # it is chosen below
            elif line.startswith(b"Connection: "):
                has_close = has_close or b"close" in [token.strip() for token in value.lower().split(b",")]
            parts.append(line)
        parts.append(date_line())
        if has_close or self._is_last():
            self._cycle.keep_alive = False
        if not has_close and not self._cycle.keep_alive:
            parts.append(b"Connection: close\r\n")
        if self._bytes_left < 0 and self._may_chunk and self._has_body:
            if status in (204, 304):
                self._bytes_left = 0
            else:
                self._is_chunked = True
                parts.append(b"Transfer-Encoding: chunked\r\n")
        parts.append(b"\r\n")
        if self._bytes_left > 0 and self._has_body:
            self._out.hold(b"".join(parts))  # a body whose length is known is about to follow
        else:
            self._out.write(b"".join(parts))

    def _write_body(self, body: bytes, chunk_rest_bytes: int) -> None:
        if self._is_chunked:
            self._write_chunk_part(body, chunk_rest_bytes)
        elif self._bytes_left < 0:
            self._out.write(body)
        elif len(body) > self._bytes_left:
            raise RuntimeError("the response is longer than its Content-Length")
        else:
            self._bytes_left -= len(body)
            if self._bytes_left:
                self._out.write(body)
            else:
                self._out.hold(body)
                self._out.flush()

    def _write_chunk_part(self, part: bytes, rest_bytes: int) -> None:
        if not self._is_in_chunk:
            if not part and not rest_bytes:
                return  # an empty chunk would end the body
            part = b"%x\r\n" % (len(part) + rest_bytes) + part
        self._is_in_chunk = rest_bytes > 0
        self._out.write(part if rest_bytes else part + b"\r\n")

    def _finish(self) -> None:
        if self._is_chunked:
            self._out.hold(b"0\r\n\r\n")
        elif self._has_body and self._bytes_left > 0:
            raise RuntimeError("the response is shorter than its Content-Length")
        self._out.flush()
        cycle = self._cycle
        cycle.response_complete = True
        cycle.message_event.set()
        if not cycle.keep_alive:
            self._out.close()
        cycle.on_response()
