"""Converts the bytes of a protobuf message to JSON, as grpc-gateway v1 does.

Names and their order are those of the .proto file; 64-bit numbers are in quotes, bytes in base64, enums by name; empty
values are left out. The protobuf library is not used: it allows less nesting than etcd, and an answer with many keys
need not become objects first. The text comes in chunks, so a large response is never in memory as JSON.
"""

from binascii import b2a_base64
from io import BytesIO
from typing import Final

from etcdkit.api.gateway.go_json import write_text
from etcdkit.api.gateway.schema import BOOL, BYTES, ENUM, INT64, TEXT, UINT32, MessageField, MessageSchema
from etcdkit.base.invariant import InvariantError
from etcdkit.state.mvcc.answer import Content, Steps, join

_SIGN_BIT: Final = 63
_RANGE: Final = 1 << 64
# Fields that are read, and items of a list that are written, between two yields.
_STEP_FIELDS: Final = 256
_STEP_ITEMS: Final = 64
# A chunk ends after the item with which it reaches this length.
CHUNK_CHARACTERS: Final = 256 * 1024

type _Value = int | Content


class _Text:
    """The text of one chunk. Compiled code appends to a list much faster than it calls a method of BytesIO."""

    __slots__ = ("size", "_pieces", "_joined")

    def __init__(self) -> None:
        self.size = 0
        self._pieces: list[bytes] = []
        self._joined = BytesIO()

    def write(self, piece: bytes) -> None:
        self._pieces.append(piece)
        self.size += len(piece)

    def write_quoted(self, piece: bytes) -> None:
        self.write(b'"')
        self.write(piece)
        self.write(b'"')

    def compact(self) -> None:
        """Free the small pieces, which take several times the memory of their text."""
        self._joined.write(b"".join(self._pieces))
        self._pieces = []

    def take(self) -> bytes:
        self.compact()
        joined, self._joined, self.size = self._joined, BytesIO(), 0
        return joined.getvalue()


class JsonEncoder:
    """Writes the JSON object of a message that this server encoded, one chunk at a time."""

    def __init__(self, schema: MessageSchema, message: Content) -> None:
        """If `message` is a list, it is emptied: each piece is freed once it is written."""
        self.is_done = False
        self._text = _Text()
        self._steps = _message_steps(schema, message, self._text)

    def chunk_steps(self) -> Steps[bytes]:
        """Return the next chunk."""
        for _ in self._steps:
            if self._text.size >= CHUNK_CHARACTERS:
                break
            self._text.compact()
            yield
        else:
            self.is_done = True
        return self._text.take()


def write_steps(schema: MessageSchema, message: Content) -> Steps[bytes]:
    """Return the whole JSON object."""
    encoder = JsonEncoder(schema, message)
    chunks = []
    while not encoder.is_done:
        chunks.append((yield from encoder.chunk_steps()))
        yield
    return b"".join(chunks)


def _message_steps(schema: MessageSchema, message: Content, text: _Text) -> Steps[None]:
    values: list[_Value | None] = [None] * len(schema.fields)
    lists: dict[int, list[_Value]] = {}
    reader = _Reader(message)
    while _read_fields(schema, reader, values, lists):
        yield
    text.write(b"{")
    is_first = True
    for field in schema.fields:
        value = values[field.place]
        if value is None or not (field.is_repeated or field.type_ is not None or field.oneof or value):
            continue
        if not is_first:
            text.write(b",")
        is_first = False
        text.write(field.label)
        if field.is_repeated:
            yield from _list_steps(field, lists[field.place], text)
        elif field.type_ is not None and not isinstance(value, int):
            yield from _message_steps(field.type_, value, text)
        else:
            _write(field, value, text)
    text.write(b"}")


def _list_steps(field: MessageField, items: list[_Value], text: _Text) -> Steps[None]:
    items.reverse()
    text.write(b"[")
    while items:
        item = items.pop()
        if field.type_ is not None and not isinstance(item, int):
            yield from _message_steps(field.type_, item, text)
        else:
            _write(field, item, text)
        text.write(b"," if items else b"]")
        if not len(items) % _STEP_ITEMS or text.size >= CHUNK_CHARACTERS:
            yield


def _read_fields(
    schema: MessageSchema, reader: _Reader, values: list[_Value | None], lists: dict[int, list[_Value]]
) -> bool:
    """Read the fields of one step; return whether there may be more.

    At the place of a field, `values` gets its last value, and `lists` all values if it is repeated.
    """
    for _ in range(_STEP_FIELDS):
        if not reader.has_more():
            return False
        tag = reader.read_varint()
        number, wire_type = tag >> 3, tag & 7
        value: _Value
        if wire_type == 0:
            value = reader.read_varint()
        elif wire_type == 2:
            value = reader.read(reader.read_varint())
        else:
            raise InvariantError(f"{schema.name} has no field of wire type {wire_type}")
        field = schema.by_number.get(number)
        if field is not None:
            values[field.place] = value
            if field.is_repeated:
                lists.setdefault(field.place, []).append(value)
    return True


class _Reader:
    """Reads a message from its pieces. A whole piece is not copied: other responses may share it."""

    __slots__ = ("_piece", "_at", "_rest")

    def __init__(self, message: Content) -> None:
        self._piece = message if isinstance(message, bytes) else b""
        self._rest = [] if isinstance(message, bytes) else message
        self._at = 0
        self._rest.reverse()

    def has_more(self) -> bool:
        """Move to the piece with the next byte, if there is one."""
        while self._at == len(self._piece):
            if not self._rest:
                return False
            self._piece, self._at = self._rest.pop(), 0
        return True

    def read_varint(self) -> int:
        value = shift = 0
        while self._at < len(self._piece) or self.has_more():
            byte = self._piece[self._at]
            self._at += 1
            if byte < 128:
                return value | byte << shift
            value |= (byte & 127) << shift
            shift += 7
        raise InvariantError("a response ends inside a number")

    def read(self, size: int) -> Content:
        part = self._read_part(size) if size else b""
        if len(part) == size:
            return part
        parts = [part]
        while size := size - len(parts[-1]):
            parts.append(self._read_part(size))
        return parts

    def _read_part(self, size_max: int) -> bytes:
        if not self.has_more():
            raise InvariantError("a response ends inside a field")
        part = self._piece
        if self._at or size_max < len(part):  # in compiled code, a slice of the whole piece is a copy
            part = part[self._at : self._at + size_max]
        self._at += len(part)
        return part


def _write(field: MessageField, value: _Value, text: _Text) -> None:
    kind = field.kind
    if not isinstance(value, int):
        if kind == BYTES:
            text.write_quoted(b2a_base64(join(value), newline=False))
        elif kind == TEXT:
            text.write(write_text(join(value).decode("utf-8", "replace")).encode())
        else:
            raise InvariantError(f"{field.name} is no number on the wire")
    elif kind == BOOL:
        text.write(b"true" if value else b"false")
    elif kind == UINT32:
        text.write(str(value).encode())
    elif kind == ENUM:
        text.write(_write_enum(field, value).encode())
    else:
        text.write_quoted(str(_to_signed(value) if kind == INT64 else value).encode())


def _to_signed(value: int) -> int:
    return value - _RANGE if value >> _SIGN_BIT else value


def _write_enum(field: MessageField, value: int) -> str:
    name = field.names.get(value)
    return f'"{name}"' if name is not None else str(_to_signed(value))
