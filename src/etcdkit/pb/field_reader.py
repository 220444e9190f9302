"""Reads the fields of a small protobuf message from its bytes.

The protobuf library needs 18,000 instructions to parse a Raft message and return its fields, and a member reads several
for each write. This reader needs a third. Requests are still parsed by the library.

As in Go, a tag may have ten bytes, and groups of any depth are skipped.
"""

from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.varint import decode_varint

# Wire types: the lowest three bits of a tag.
VARINT: Final = 0
FIXED_64: Final = 1
LENGTH_DELIMITED: Final = 2
GROUP_START: Final = 3
GROUP_END: Final = 4
FIXED_32: Final = 5

# An entry of two bytes becomes an object of a hundred. etcd fills a message up to 1 MiB with entries of at least six
# bytes, or with one larger entry: a valid message never has so many fields.
FIELDS_MAX: Final = 1 << 18


class FieldReader:
    """The fields of the message in `data[start:end]`. After `read`, the attributes describe the next one."""

    __slots__ = ("tag", "number", "start", "end", "_data", "_message_end", "_count")

    def __init__(self, data: bytes, start: int, end: int) -> None:
        self.tag = 0  # the field's number << 3 | its wire type
        self.number = 0  # the value of a varint
        self.start = self.end = start  # of a length-delimited value
        self._data = data
        self._message_end = end
        self._count = 0

    def read(self) -> bool:
        """Return False at the end of the message. Raise DecodeError."""
        open_groups = 0
        while self.end < self._message_end:
            try:
                self._read_field()
            except ValueError as error:
                raise DecodeError(str(error)) from error
            wire_type = self.tag & 7
            if wire_type == GROUP_START:
                open_groups += 1
            elif wire_type == GROUP_END and open_groups:
                open_groups -= 1
            elif wire_type == GROUP_END or wire_type > FIXED_32:
                raise DecodeError(f"wire type {wire_type}")
            elif not open_groups:
                if self.tag < 8:
                    raise DecodeError("field number 0")
                return True
        if open_groups:
            raise DecodeError("a group passes the end of its message")
        return False

    def content(self) -> bytes:
        """Return the value of a length-delimited field."""
        return self._data[self.start : self.end]

    def _read_field(self) -> None:
        self._count += 1
        if self._count > FIELDS_MAX:
            raise DecodeError(f"more than {FIELDS_MAX} fields or entries in a message")
        self.tag, position = decode_varint(self._data, self.end, may_overflow=True)
        wire_type = self.tag & 7
        size = 0
        if wire_type == VARINT:
            self.number, position = decode_varint(self._data, position, may_overflow=True)
        elif wire_type == LENGTH_DELIMITED:
            size, position = decode_varint(self._data, position, may_overflow=True)
        elif wire_type == FIXED_64:
            size = 8
        elif wire_type == FIXED_32:
            size = 4
        self.start, self.end = position, position + size
        if self.end > self._message_end:
            raise DecodeError("a field passes the end of its message")
