"""Parses the requests in log entries, with any unknown fields that upstream accepts.

Upstream 3.5 and 3.6 copy a client's unknown fields into the entry, unread, and from there into a user's record. They
accept more than the protobuf library does: tags of up to ten bytes, and groups of any depth, with any field numbers. To
refuse such an entry or record would stop the member, or let it diverge.
"""

from typing import Any

from google.protobuf.message import DecodeError

from etcdkit.base.varint import decode_varint, encode_varint
from etcdkit.pb.field_reader import FIXED_32, FIXED_64, GROUP_END, GROUP_START, LENGTH_DELIMITED, VARINT


def parse_logged(message_class: Any, data: bytes) -> Any:
    """Return the message in `data`. Raise DecodeError if upstream could not parse it either."""
    try:
        return message_class.FromString(data)
    except DecodeError:
        pass
    try:
        known = _keep_known(message_class.DESCRIPTOR, data)
    except ValueError as error:
        raise DecodeError(str(error)) from error
    return message_class.FromString(known)


def skip_value(data: bytes, position: int, wire_type: int) -> int:
    """Return the position after a value that is not a group. Raise ValueError on bad bytes."""
    if wire_type == VARINT:
        return decode_varint(data, position, may_overflow=True)[1]
    if wire_type == LENGTH_DELIMITED:
        size, position = decode_varint(data, position, may_overflow=True)
        return position + size
    if wire_type == FIXED_64:
        return position + 8
    if wire_type == FIXED_32:
        return position + 4
    raise ValueError(f"unknown wire type {wire_type}")


def _keep_known(descriptor: Any, data: bytes) -> bytes:
    """Return `data` without the unknown fields of its message, and of the messages in it."""
    kept = bytearray()
    position = open_groups = 0
    while position < len(data):
        tag, start = decode_varint(data, position, may_overflow=True)
        wire_type = tag & 7
        if wire_type == GROUP_START:
            open_groups += 1
            position = start
        elif wire_type == GROUP_END and open_groups:
            open_groups -= 1
            position = start
        else:
            position = skip_value(data, start, wire_type)
            if position > len(data):
                raise ValueError("a field passes the end of its message")
            if not open_groups:
                kept += _encode_if_known(descriptor, tag, data[start:position])
    if open_groups:
        raise ValueError("a group passes the end of its message")
    return bytes(kept)


def _encode_if_known(descriptor: Any, tag: int, value: bytes) -> bytes:
    if not tag >> 3:
        raise ValueError("field number 0")
    for field in descriptor.fields:  # `fields_by_number` cannot look up a number of 61 bits
        if field.number != tag >> 3:
            continue
        if field.message_type is not None and tag & 7 == LENGTH_DELIMITED:
            _, start = decode_varint(value, 0)
            content = _keep_known(field.message_type, value[start:])
            value = encode_varint(len(content)) + content
        return encode_varint(tag) + value
    return b""
