"""Reads single frames, and decides about a gap in the log: lost data that had been synced, or an interrupted write.

A disk may keep later pages of an unsynced write and lose earlier ones, which then read as zeros. Such a write was never
acknowledged, so the log continues without it. If the zeros replace synced records, the log is damaged. The records
after the gap tell the difference: when a record of a later write was written, everything before that write was durable.

A log written by Go's etcd has no marks, but a fixed order: entries, then a hard state, then the sync. So a record after
a hard state belongs to a later write, and so does a snapshot record, which is a write of its own.

Everything that looks like a record counts as one, even inside a value that holds a part of a log. In doubt the log is
refused.

Upstream truncates the log at both kinds of gap. Marks are used instead of an exact offset, which would change the
format.

Limits
  * Corruption of the last synced records still looks like a torn write.
  * With --unsafe-no-fsync, every gap in the last segment counts as torn.
  * A record counts as corrupt if one flipped bit explains its checksum, unless it ends in 4 KiB of zeros, as after a
    kill. So if a power failure loses only the middle of a record of 1 MB, one start in 500 is refused.
"""

import re
import struct
from typing import Final, NamedTuple

from etcdkit.base.varint import decode_varint
from etcdkit.storage.wal.file_bytes import Readable, read_pieces
from etcdkit.storage.wal.record import (
    CRC,
    FRAME_HEAD_BYTES,
    LENGTH_MASK,
    MARKS_SHIFT,
    PAD_MASK,
    PAD_TOP_BYTE,
    SNAPSHOT,
    STATE,
    TYPE_NAMES,
    WRITE_NUMBER,
)

# Two tags of one byte, the type, two numbers of at most ten bytes, and one more tag.
RECORD_HEAD_BYTES_MAX: Final = 24

_LENGTH: Final = struct.Struct("<Q")
_MALFORMED: Final = (0, 0, None)
_RECORD_BEGIN: Final = re.compile(rb"\x08[\x01-\x05]\x10")


class Frame(NamedTuple):
    """One complete frame."""

    type: int
    crc: int
    payload: bytes | None  # None in crc records only
    marks: int
    end: int  # offset after it
    payload_end: int  # the same without the padding


def read_length(data: Readable, position: int) -> tuple[int, int, bool]:
    """Return (length, marks, whether the padding agrees with it) of the frame that begins at `position`."""
    field = _LENGTH.unpack(data[position : position + FRAME_HEAD_BYTES])[0]
    length, top = field & LENGTH_MASK, field >> 56
    return length, (top & ~PAD_MASK) >> MARKS_SHIFT, top & PAD_MASK == PAD_TOP_BYTE[length & 7]


def read_frame(data: Readable, position: int) -> Frame | None:
    """Return the frame at `position`, or None if there is no complete one. The caller must check the checksum."""
    if position + FRAME_HEAD_BYTES > len(data):
        return None
    length, marks, is_padded_well = read_length(data, position)
    start = position + FRAME_HEAD_BYTES
    end = start + length + 7 & ~7
    if not length or end > len(data) or not is_padded_well:
        return None
    crc, record_type, payload = split_record(data, start, length)
    return Frame(record_type, crc, payload, marks, end, start + length) if record_type else None


def split_record(data: Readable, start: int, length: int) -> tuple[int, int, bytes | None]:
    """Return (crc, type, data) of a record; type 0 if it does not have exactly the format that etcd writes.

    Only crc records have no data.
    """
    end = start + length
    head = data[start : start + RECORD_HEAD_BYTES_MAX]
    try:
        record_type = head[1]
        if head[0] != 0x08 or head[2] != 0x10 or record_type not in TYPE_NAMES:
            return _MALFORMED
        record_crc, position = decode_varint(head, 3)
        if length & 7 and any(data[end : end + 7 & ~7]):
            return _MALFORMED
        if record_type == CRC:
            return (record_crc, CRC, None) if position == length else _MALFORMED
        if head[position] != 0x1A:
            return _MALFORMED
        size, position = decode_varint(head, position + 1)
    except IndexError, ValueError:
        return _MALFORMED
    if position + size != length:
        return _MALFORMED
    return record_crc, record_type, data[start + position : end]


def has_later_write(data: Readable, position: int, numbers: tuple[int, ...]) -> bool:
    """Return whether a record at or after `position` was written after the sync of the record lost before it.

    `numbers` are the write numbers that the lost record may have had.
    """
    previous: Frame | None = None
    while (frame := read_frame(data, find_frame(data, position))) is not None:
        number = frame.marks & WRITE_NUMBER
        if number not in numbers:
            return True
        if not number and (frame.type == SNAPSHOT or (previous is not None and previous.type == STATE)):
            return True
        numbers = (number,)
        previous, position = frame, frame.end
    return False


def find_frame(data: Readable, position: int) -> int:
    """Return the offset of the first complete frame at or after `position`; the size of `data` if there is none."""
    position = position + 7 & ~7  # frames begin at multiples of eight, so no piece ends inside the pattern
    if read_frame(data, position) is not None:
        return position
    for piece in read_pieces(data, position + FRAME_HEAD_BYTES):
        for match in _RECORD_BEGIN.finditer(piece):
            found = position + match.start()
            if not found & 7 and read_frame(data, found) is not None:
                return found
        position += len(piece)
    return len(data)
