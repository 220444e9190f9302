"""Converts the bytes of a protobuf message to JSON, as grpc-gateway v1 does.

Names and their order are those of the .proto file; 64-bit numbers are in quotes, bytes in base64, enums by name; empty
values are left out. The protobuf library is not used: it allows less nesting than etcd, and an answer with many keys
need not become objects first.
"""

from __future__ import annotations

from base64 import b64encode
from typing import Final

from etcdkit.api.gateway.go_json import write_text
from etcdkit.api.gateway.schema import BOOL, BYTES, ENUM, INT64, TEXT, UINT32, MessageField, MessageSchema
from etcdkit.base.invariant import InvariantError
from etcdkit.base.varint import decode_varint
from etcdkit.state.mvcc.answer import Steps

_SIGN: Final = 1 << 63
_RANGE: Final = 1 << 64
# Bytes that are read, and items of a list that are written, between two yields.
_STEP_BYTES: Final = 8192
_STEP_ITEMS: Final = 64


def write_steps(schema: MessageSchema, data: bytes) -> Steps[str]:
    """Return the JSON object of a message that this server encoded."""
    values: dict[int, list[int | bytes]] = {}
    at = 0
    while (at := _read_fields(schema, data, at, values)) < len(data):
        yield
    parts = []
    for field in schema.fields:
        found = values.get(field.number)
        if found is None:
            continue
        if field.is_repeated:
            parts.append(f'"{field.name}":[' + (yield from _list_steps(field, found)) + "]")
        elif field.type_ is not None and isinstance(found[-1], bytes):
            parts.append(f'"{field.name}":' + (yield from write_steps(field.type_, found[-1])))
        elif found[-1] or field.oneof:
            parts.append(f'"{field.name}":' + _write(field, found[-1]))
    return "{" + ",".join(parts) + "}"


def _list_steps(field: MessageField, items: list[int | bytes]) -> Steps[str]:
    texts: list[str] = []
    for item in items:
        if not len(texts) % _STEP_ITEMS:
            yield
        if field.type_ is not None and isinstance(item, bytes):
            texts.append((yield from write_steps(field.type_, item)))
        else:
            texts.append(_write(field, item))
    return ",".join(texts)


def _read_fields(schema: MessageSchema, data: bytes, at: int, values: dict[int, list[int | bytes]]) -> int:
    """Add the fields of one step to `values`; return where the next one begins."""
    end = min(len(data), at + _STEP_BYTES)
    while at < end:
        tag = data[at]
        if tag < 128:
            at += 1
        else:
            tag, at = decode_varint(data, at)
        wire_type = tag & 7
        if wire_type == 0:
            value: int | bytes
            value, at = decode_varint(data, at)
        elif wire_type == 2:
            length, at = decode_varint(data, at)
            value = data[at : at + length]
            at += length
        else:
            raise InvariantError(f"{schema.name} has no field of wire type {wire_type}")
        number = tag >> 3
        if number in schema.by_number:
            known = values.get(number)
            if known is None:
                values[number] = [value]
            else:
                known.append(value)
    return at


def _write(field: MessageField, value: int | bytes) -> str:
    kind = field.kind
    if isinstance(value, bytes):
        if kind == BYTES:
            return f'"{b64encode(value).decode()}"'
        if kind == TEXT:
            return write_text(value.decode("utf-8", "replace"))
        raise InvariantError(f"{field.name} is no number on the wire")
    if kind == BOOL:
        return "true" if value else "false"
    if kind == UINT32:
        return str(value)
    if kind == ENUM:
        return _write_enum(field, value)
    return f'"{value - _RANGE if kind == INT64 and value >= _SIGN else value}"'


def _write_enum(field: MessageField, value: int) -> str:
    name = field.names.get(value)
    return f'"{name}"' if name is not None else str(value - _RANGE if value >= _SIGN else value)
