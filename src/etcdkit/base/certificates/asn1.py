"""Reads ASN.1 values in DER (X.690), for certificates and CRLs. Input that it cannot read raises ValueError."""

from collections.abc import Iterator
from datetime import datetime
from typing import Final, NamedTuple

INTEGER, BIT_STRING, OCTET_STRING, OBJECT_ID, SEQUENCE, SET = 0x02, 0x03, 0x04, 0x06, 0x30, 0x31
_UTC_TIME, _GENERALIZED_TIME = 0x17, 0x18
# Bits of a tag, and of the first byte of a length.
CONSTRUCTED, _LONG_TAG, _LONG_LENGTH = 0x20, 0x1F, 0x80
# As OpenSSL decodes them.
_ENCODINGS: Final = {
    0x0C: "utf-8",  # UTF8String
    0x12: "latin-1",  # NumericString
    0x13: "latin-1",  # PrintableString
    0x14: "latin-1",  # T61String
    0x16: "latin-1",  # IA5String
    0x1C: "utf-32-be",  # UniversalString
    0x1E: "utf-16-be",  # BMPString
}


class Value(NamedTuple):
    tag: int
    content: bytes

    def expect(self, tag: int) -> bytes:
        """Return the content, which must have this tag."""
        if self.tag != tag:
            raise ValueError(f"tag {self.tag:#x} instead of {tag:#x}")
        return self.content

    def as_text(self) -> str:
        if self.tag not in _ENCODINGS:
            raise ValueError(f"tag {self.tag:#x} instead of a string")
        return self.content.decode(_ENCODINGS[self.tag])

    def as_unix_seconds(self) -> int:
        if self.tag == _UTC_TIME:
            century = b"19" if self.content >= b"50" else b"20"
            text = (century + self.content).decode("ascii")
        else:
            text = self.expect(_GENERALIZED_TIME).decode("ascii")
        moment = datetime.fromisoformat(f"{text[:8]}T{text[8:]}")
        if moment.tzinfo is None:
            raise ValueError("time without a zone")
        return int(moment.timestamp())


def split(der: bytes) -> list[Value]:
    """Return the values that follow each other in `der`."""
    return list(iterate(der))


def iterate(der: bytes) -> Iterator[Value]:
    end = 0
    while end < len(der):
        start = end + 2
        tag, length = der[end:start]
        if tag & _LONG_TAG == _LONG_TAG or length == _LONG_LENGTH:
            raise ValueError("tag of several bytes, or indefinite length")
        if length & _LONG_LENGTH:
            length_bytes = length - _LONG_LENGTH
            length = int.from_bytes(der[start : start + length_bytes])
            start += length_bytes
        end = start + length
        if end > len(der):
            raise ValueError("truncated value")
        yield Value(tag, der[start:end])


def first(der: bytes) -> Value:
    value, *_ = split(der)
    return value


def read_sequence(der: bytes) -> list[Value]:
    """Return the items of the sequence with which `der` begins."""
    return split(first(der).expect(SEQUENCE))
