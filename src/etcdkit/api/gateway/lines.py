"""The lines of streamed responses. Events become JSON once, however many watchers get them.

    message   header, watch id   events ...
    line      its own head       a shared `Text`

A text exists while any stream has its message queued, and one of those streams pays for it. It is counted from the
start, by an estimate: otherwise the budget would admit many more messages than it can hold as JSON.

With a text for each watcher, 300 watchers and one put of 1 MB would need 1 GB. Some clients parse each HTTP chunk by
itself. So a line is one chunk, is encoded whole, and is then written in parts of 64 KiB. On a WebSocket it is one
frame, and the client's pings and requests wait for its end.
"""

from collections import deque
from collections.abc import Hashable, Iterator
from functools import lru_cache
from typing import Final

from etcdkit.api.gateway.encode import JsonEncoder, write_steps
from etcdkit.api.gateway.schema import MessageSchema
from etcdkit.state.mvcc.answer import Content, run_steps, size_of
from etcdkit.state.watch.response import split_envelope
from etcdkit.transport.flow.pool import Account

# About what the objects of a queued line take.
LINE_BYTES: Final = 128


class Text:
    """The end of a line: the fields of a message as JSON, and the closing braces."""

    def __init__(self, key: Hashable, schema: MessageSchema, pieces: list[bytes]) -> None:
        self.key = key
        self.chunks: list[bytes] = []
        self._is_done = False
        self.lines: dict[Line, None] = {}  # the first one pays
        self._message_bytes = size_of(pieces)
        self.size = self._message_bytes * 4 // 3  # exact once it is done
        self._steps = _chunk_steps(schema, pieces, self.chunks)

    def maybe_finish(self) -> bool:
        """Encode a slice, and return whether the text is done. Any stream may do so, so none depends on another."""
        if not self._is_done and next(self._steps):
            self._charge(-1)
            self.size, self._is_done = size_of(self.chunks), True
            self._charge(1)
        return self._is_done

    def hold(self, line: Line) -> None:
        self.lines[line] = None
        if len(self.lines) == 1:
            self._charge(1)

    def drop(self, line: Line) -> None:
        self._charge(-1)
        del self.lines[line]
        self._charge(1)

    def _charge(self, sign: int) -> None:
        if self.lines:
            next(iter(self.lines)).charge(sign * (self._message_bytes + self.size))


class Line:
    """One message of one stream."""

    __slots__ = ("envelope", "text", "_account")

    def __init__(self, envelope: bytes, text: Text, account: Account | None) -> None:
        self.envelope = envelope
        self.text = text
        self._account = account

    def charge(self, size: int) -> None:
        if self._account is not None:
            self._account.add(size)


class Lines:
    """The queued lines of one stream. Implements `Unread`."""

    def __init__(self, texts: dict[Hashable, Text], schema: MessageSchema, *, is_watch: bool) -> None:
        """`texts`: those of all streams."""
        self._texts = texts
        self._schema = schema
        self._is_watch = is_watch
        self._lines: deque[Line] = deque()

    @property
    def oldest_text(self) -> Text:
        return self._lines[0].text

    def make_oldest_head(self) -> bytes:
        return _make_head(self._schema, self._lines[0].envelope)

    def add(self, message: Content, account: Account | None) -> None:
        envelope, pieces = b"", [message] if isinstance(message, bytes) else list(message)
        if self._is_watch:
            envelope, pieces = split_envelope(pieces)
        key = (self._schema, *pieces)  # watchers get the same objects, so each is hashed only once
        text = self._texts.get(key)
        if text is None:
            text = self._texts[key] = Text(key, self._schema, pieces)
        line = Line(envelope, text, account)
        line.charge(LINE_BYTES)
        text.hold(line)
        self._lines.append(line)

    def remove_oldest(self) -> None:
        line = self._lines.popleft()
        line.charge(-LINE_BYTES)
        line.text.drop(line)
        if not line.text.lines:
            del self._texts[line.text.key]


def _chunk_steps(schema: MessageSchema, pieces: list[bytes], chunks: list[bytes]) -> Iterator[bool | None]:
    """Fill `chunks`, and yield True at the end: an iterator that has failed ends, too."""
    encoder = JsonEncoder(schema, list(pieces))
    chunks.append((yield from encoder.chunk_steps()).removeprefix(b"{"))
    while not encoder.is_done:
        yield None
        chunks.append((yield from encoder.chunk_steps()))
    chunks.append(b"}\n")
    del encoder
    yield True


@lru_cache(maxsize=256)
def _make_head(schema: MessageSchema, envelope: bytes) -> bytes:
    if not envelope:
        return b'{"result":{'
    return b'{"result":' + run_steps(write_steps(schema, envelope)).removesuffix(b"}") + b","
