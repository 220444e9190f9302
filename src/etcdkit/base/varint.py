"""Protobuf's variable-length integers, for the few places that build or read messages as plain bytes."""

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:  # only mypyc needs it
    from mypy_extensions import u64

_PAIRS: Final = 1 << 14  # what two groups of seven bits hold
_BYTES: Final = [bytes((n,)) for n in range(256)]
# Seven bits of a number that goes on. A table for two such groups would take 0.9 MB, and miss the processor's cache.
_MORE_GROUP: Final = _BYTES[128:]
# Whole numbers of at most two bytes, such as most sizes.
LAST_GROUPS: Final = _BYTES[:128] + [low + high for high in _BYTES[1:128] for low in _BYTES[128:]]


def encode_low_groups(value: int) -> bytes:
    """Return the first two bytes of a longer varint: the low 14 bits of `value`."""
    return _MORE_GROUP[value & 127] + _MORE_GROUP[value >> 7 & 127]


def encode_varint(value: int) -> bytes:
    """Return `value` as protobuf encodes it; a negative int64 takes ten bytes."""
    if 0 <= value < 16384:
        return LAST_GROUPS[value]
    if not 0 <= value < 1 << 61:  # the mask is a long integer, which is slow in compiled code
        value &= 0xFFFF_FFFF_FFFF_FFFF
    encoded = b""
    while value >= _PAIRS * _PAIRS:
        encoded += encode_low_groups(value)
        value >>= 14
    # Compiled, a format is one allocation.
    return b"%b%b%b%b" % (encoded, _MORE_GROUP[value & 127], _MORE_GROUP[value >> 7 & 127], LAST_GROUPS[value >> 14])


def decode_varint(data: bytes, position: int, *, may_overflow: bool = False) -> tuple[int, int]:
    """Return (value, position after it). Raise ValueError if `data` ends early or the number exceeds 64 bits.

    `may_overflow`: ignore the excess bits of the tenth byte, as upstream's parsers do.
    """
    # A machine word: with `int`, each byte of an id would make new long integers.
    value: u64 = 0
    shift: u64 = 0
    while position < len(data):
        byte: u64 = data[position]
        position += 1
        if shift == 63:
            if byte > 127:
                raise ValueError("varint is longer than ten bytes")
            if byte > 1 and not may_overflow:
                raise ValueError("varint passes 64 bits")
            byte &= 1
        value |= (byte & 127) << shift
        if byte < 128:
            return int(value), position
        shift += 7
    raise ValueError("varint is cut off")
