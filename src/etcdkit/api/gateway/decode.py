"""Converts JSON to the bytes of a protobuf message, as grpc-gateway v1 does.

    {"key": "Zm9v", "limit": "10"}  >  0a 03 66 6f 6f 18 0a

Field names may be those of the .proto file or in camel case. 64-bit numbers may be in quotes, enums may be numbers;
null counts as missing, and unknown fields are ignored. Errors are found in the order of the fields, with Go's texts.
The protobuf library is not used, because it allows less nesting than etcd. Lists are converted in slices.
"""

import binascii
import re
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

from etcdkit.api.gateway.go_json import JsonError, Number, kind_name, parse_whole, write_text
from etcdkit.api.gateway.schema import (
    BOOL,
    BYTES,
    ENUM,
    INT64,
    TEXT,
    UINT32,
    UINT64,
    MessageField,
    MessageSchema,
)
from etcdkit.base.varint import encode_varint
from etcdkit.state.mvcc.answer import Steps

_OCTET: Final = -1
_RANGES: Final = {
    _OCTET: (0, 255, "uint8"),
    INT64: (-(1 << 63), (1 << 63) - 1, "int64"),
    UINT64: (0, (1 << 64) - 1, "uint64"),
    UINT32: (0, (1 << 32) - 1, "uint32"),
    ENUM: (-(1 << 31), (1 << 31) - 1, "protoreflect.EnumNumber"),
}
_ALPHABET_RUN = re.compile(rb"[A-Za-z0-9+/\r\n]*")
_NO_LINE_BREAK = re.compile(rb"[^\r\n]")
# Items of a list between two yields.
_STEP_ITEMS: Final = 64
# Of an unknown name, an error repeats this many characters.
_SHOWN_CHARACTERS_MAX: Final = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class DecodeOptions:
    """`is_v2`: take more forms of base64, as grpc-gateway v2 does. `txn_ops_max`: --max-txn-ops."""

    is_v2: bool
    txn_ops_max: int


def encode_steps(schema: MessageSchema, value: Any, options: DecodeOptions) -> Steps[bytes]:
    """Return the message's bytes. Raise JsonError."""
    try:
        return (yield from _message(schema, value, options))
    except RecursionError:
        raise JsonError("invalid character '{' exceeded max depth") from None


def _message(schema: MessageSchema, value: Any, options: DecodeOptions) -> Steps[bytes]:
    if value is None:
        return b""
    if not isinstance(value, dict):
        raise _cannot(value, "map[string]json.RawMessage")
    parts: dict[str, bytes] = {}  # by oneof, or by field: of a oneof only the last one counts
    for field in schema.fields:
        given = value.get(field.name if field.name in value else field.json_name)
        if given is None:
            continue
        if field.is_repeated:
            parts[field.name] = yield from _list(field, given, options)
            continue
        if field.type_ is not None:
            encoded = yield from _message(field.type_, given, options)
        elif field.kind == BYTES and isinstance(given, list):  # Go accepts these, too
            encoded = yield from _octets(given)
        else:
            encoded = _scalar(field, given, options.is_v2)
        if encoded != field.unwritten:
            parts[field.oneof or field.name] = _tagged(field, encoded)
    return b"".join(parts.values())


def _list(field: MessageField, items: Any, options: DecodeOptions) -> Steps[bytes]:
    if not isinstance(items, list):
        raise _cannot(items, "[]json.RawMessage")
    inner, encoded = field.type_, bytearray()
    # Only transactions have lists of messages. One item above the limit is enough for the handler to refuse them.
    for number, item in enumerate(items if inner is None else items[: options.txn_ops_max + 1]):
        if not number % _STEP_ITEMS:
            yield
        value = _scalar(field, item, options.is_v2) if inner is None else (yield from _message(inner, item, options))
        encoded += _tagged(field, value)
    return bytes(encoded)


def _octets(items: list[Any]) -> Steps[bytes]:
    octets = bytearray()
    for at in range(0, len(items), _STEP_ITEMS):
        octets.extend([_integer(_OCTET, item) for item in items[at : at + _STEP_ITEMS]])
        yield
    return bytes(octets)


def _tagged(field: MessageField, encoded: bytes) -> bytes:
    return field.tag + (encode_varint(len(encoded)) if field.has_length else b"") + encoded


def _scalar(field: MessageField, value: Any, is_v2: bool) -> bytes:
    """Return the value's bytes without tag and length."""
    kind = field.kind
    if kind == TEXT:
        return _text(value).encode()
    if kind == BYTES:
        return _bytes(value, is_v2)
    if kind == BOOL:
        if value is not None and not isinstance(value, bool):
            raise _cannot(value, "bool")
        return encode_varint(int(bool(value)))
    if kind == ENUM and isinstance(value, str) and not isinstance(value, Number):
        return encode_varint(_enum(field, value))
    return encode_varint(_integer(kind, value))


def _text(value: Any, go_type: str = "string") -> str:
    if value is None:
        return ""
    if not isinstance(value, str) or isinstance(value, Number):
        raise _cannot(value, go_type)
    # Half a surrogate pair is not a character: Go replaces it.
    return value.encode("utf-8", "surrogatepass").decode("utf-8", "replace") if not value.isascii() else value


def _bytes(value: Any, is_v2: bool) -> bytes:
    text = _text(value, "[]uint8")
    if is_v2:  # the alphabet for URLs, and no padding
        text = text.replace("-", "+").replace("_", "/")
        text += "" if "=" in text or "\n" in text else "=" * (-len(text) % 4)
    return decode_base64(text)


def _enum(field: MessageField, name: str) -> int:
    number = field.numbers.get(name)
    if number is None:
        as_written = write_text(name[:_SHOWN_CHARACTERS_MAX]).replace("\\", "\\\\").replace('"', '\\"')
        quoted = f'"{as_written}"'
        raise JsonError(f"unknown value {quoted} for enum {field.enum_name}")
    return number


def _integer(kind: int, value: Any) -> int:
    low, high, go_type = _RANGES[kind]
    if kind not in (ENUM, _OCTET) and isinstance(value, str) and not isinstance(value, Number):
        value = parse_whole(value)
    if value is None:
        return 0
    if not isinstance(value, Number):
        raise _cannot(value, go_type)
    # Every 64-bit number has at most twenty digits, and int() is slow for megabytes of text.
    if len(value) > 20 or not value.lstrip("-").isdigit() or not low <= int(value) <= high:
        raise _cannot(value, go_type)
    return int(value)


def _cannot(value: object, go_type: str) -> JsonError:
    # Go's error contains the digits if a number was expected, otherwise only the word "number".
    is_plain = isinstance(value, Number) and go_type in ("map[string]json.RawMessage", "[]json.RawMessage")
    is_plain = is_plain or isinstance(value, Number) and go_type in ("string", "[]uint8", "bool")
    return JsonError(
        f"json: cannot unmarshal {'number' if is_plain else kind_name(value)} into Go value of type {go_type}"
    )


def decode_base64(text: str) -> bytes:
    """Decode standard base64 with padding; line breaks are ignored. Raise JsonError."""
    plain = text.replace("\n", "").replace("\r", "")
    # Some versions of Python accept more padding, even in the strict mode.
    if not len(plain) % 4 and not plain.endswith("==="):
        try:
            return binascii.a2b_base64(plain, strict_mode=True)
        except ValueError:
            pass
    raise JsonError(f"illegal base64 data at input byte {_first_defect(text)}")


def _first_defect(text: str) -> int:
    """Return the position that Go's decoder reports for the error."""
    data = text.encode("utf-8")
    run = _ALPHABET_RUN.match(data)
    assert run is not None
    at = run.end()
    have = len(run.group().translate(None, b"\r\n")) % 4  # characters of the last group of four
    if at == len(data):
        return at - have
    return _defect_of_padding(data, at, have) if data[at] == ord("=") else at


def _defect_of_padding(data: bytes, at: int, have: int) -> int:
    if have < 2:
        return at
    rest = [(match.start(), data[match.start()]) for match in islice(_NO_LINE_BREAK.finditer(data, at + 1), 2)]
    if have == 2:
        if not rest:
            return len(data)
        position, byte = rest.pop(0)
        if byte != ord("="):
            return position - 1
    return rest[0][0] if rest else len(data)
