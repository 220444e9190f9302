"""Converts the bytes of a protobuf message to JSON, as grpc-gateway v1 does.

Names and their order are those of the .proto file; 64-bit numbers are in quotes, bytes in base64, enums by name; empty
values are left out. The protobuf library is not used: it allows less nesting than etcd, and an answer with many keys
need not become objects first. The text comes in chunks, so a large response is never in memory as JSON.
"""

from __future__ import annotations

from binascii import b2a_base64
from io import BytesIO
from typing import Final

from etcdkit.api.gateway.go_json import write_text
from etcdkit.api.gateway.schema import BOOL, BYTES, ENUM, INT64, TEXT, UINT32, MessageField, MessageSchema
from etcdkit.base.invariant import InvariantError
from etcdkit.state.mvcc.answer import Content, Steps, join

_SIGN: Final = 1 << 63
_RANGE: Final = 1 << 64
# Fields that are read, and items of a list that are written, between two yields.
_STEP_FIELDS: Final = 256
_STEP_ITEMS: Final = 64
# A chunk ends after the item with which it reaches this length.
CHUNK_CHARACTERS: Final = 256 * 1024

_Values = dict[int, list[int | Content]]


class JsonEncoder:
    """Writes the JSON object of a message that this server encoded, one chunk at a time."""

    def __init__(self, schema: MessageSchema, message: Content) -> None:
        """If `message` is a list, it is emptied: each piece is freed once it is written."""
        self.is_done = False
        self._text = BytesIO()
        self._steps = _message_steps(schema, message, self._text)

    def chunk_steps(self) -> Steps[bytes]:
        """Return the next chunk."""
        for _ in self._steps:
            if self._text.tell() >= CHUNK_CHARACTERS:
                break
            yield
        else:
            self.is_done = True
        chunk = self._text.getvalue()
        self._text.seek(0)
        self._text.truncate()
        return chunk


def write_steps(schema: MessageSchema, message: Content) -> Steps[bytes]:
    """Return the whole JSON object."""
    encoder = JsonEncoder(schema, message)
    chunks = []
    while not encoder.is_done:
        chunks.append((yield from encoder.chunk_steps()))
        yield
    return b"".join(chunks)


def _message_steps(schema: MessageSchema, message: Content, text: BytesIO) -> Steps[None]:
    values: _Values = {}
    reader = _Reader(message)
    while _read_fields(schema, reader, values):
        yield
    text.write(b"{")
    comma = b""
    for field in schema.fields:
        found = values.get(field.number)
        if found is None:
            continue
        label = comma + field.label
        if field.is_repeated:
            text.write(label)
            yield from _list_steps(field, found, text)
        elif field.type_ is not None and not isinstance(found[-1], int):
            text.write(label)
            yield from _message_steps(field.type_, found[-1], text)
        elif found[-1] or field.oneof:
            text.write(label)
            text.write(_write(field, found[-1]))
        else:
            continue
        comma = b","
    text.write(b"}")


def _list_steps(field: MessageField, items: list[int | Content], text: BytesIO) -> Steps[None]:
    items.reverse()
    text.write(b"[")
    while items:
        item = items.pop()
        if field.type_ is not None and not isinstance(item, int):
            yield from _message_steps(field.type_, item, text)
        else:
            text.write(_write(field, item))
        text.write(b"," if items else b"]")
        if not len(items) % _STEP_ITEMS or text.tell() >= CHUNK_CHARACTERS:
            yield


def _read_fields(schema: MessageSchema, reader: _Reader, values: _Values) -> bool:
    """Add the fields of one step to `values`; return whether there may be more."""
    for _ in range(_STEP_FIELDS):
        if not reader.has_more():
            return False
        tag = reader.read_varint()
        number, wire_type = tag >> 3, tag & 7
        value: int | Content
        if wire_type == 0:
            value = reader.read_varint()
        elif wire_type == 2:
            value = reader.read(reader.read_varint())
        else:
            raise InvariantError(f"{schema.name} has no field of wire type {wire_type}")
        if number in schema.by_number:
            values.setdefault(number, []).append(value)
    return True


class _Reader:
    """Reads a message from its pieces. A whole piece is not copied: other responses may share it."""

    __slots__ = ("_piece", "_at", "_rest")

    def __init__(self, message: Content) -> None:
        self._piece, self._rest = (message, []) if isinstance(message, bytes) else (b"", message)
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
        parts = []
        while size:
            if not self.has_more():
                raise InvariantError("a response ends inside a field")
            part = self._piece
            if self._at or size < len(part):  # in compiled code, a slice of the whole piece is a copy
                part = part[self._at : self._at + size]
            self._at += len(part)
            size -= len(part)
            parts.append(part)
        return parts[0] if len(parts) == 1 else parts


def _write(field: MessageField, value: int | Content) -> bytes:
    kind = field.kind
    if not isinstance(value, int):
        if kind == BYTES:
            return b'"%s"' % b2a_base64(join(value), newline=False)
        if kind == TEXT:
            return write_text(join(value).decode("utf-8", "replace")).encode()
        raise InvariantError(f"{field.name} is no number on the wire")
    if kind == BOOL:
        return b"true" if value else b"false"
    if kind == UINT32:
        return b"%d" % value
    if kind == ENUM:
        return _write_enum(field, value).encode()
    return b'"%d"' % (value - _RANGE if kind == INT64 and value >= _SIGN else value)


def _write_enum(field: MessageField, value: int) -> str:
    name = field.names.get(value)
    return f'"{name}"' if name is not None else str(value - _RANGE if value >= _SIGN else value)
