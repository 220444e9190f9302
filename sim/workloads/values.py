"""Large values. Histories, the model and the trace hold only their short form, which compares and sorts alike.

short form    v17*300000
in a member   v17*300000...... (300,000 bytes)
"""

from typing import Final

_MARK: Final = b"*"
_FILLER: Final = b"."
_SHORT_BYTES_MAX: Final = 32


def make_large(value: bytes, size_bytes: int) -> bytes:
    """Return the short form of a value of this size."""
    return b"%b%b%d" % (value, _MARK, size_bytes)


def find_size(short: bytes) -> int:
    _, mark, size = short.partition(_MARK)
    return int(size) if mark and size.isdigit() else len(short)


def expand(short: bytes) -> bytes:
    return short.ljust(find_size(short), _FILLER)


def shorten(value: bytes) -> bytes:
    """Return the short form. A value with a wrong byte stays as it is, and so equals none that was written."""
    if len(value) <= _SHORT_BYTES_MAX:
        return value
    short = value[:_SHORT_BYTES_MAX].rstrip(_FILLER)
    return short if expand(short) == value else value
