"""Reads one segment: all good records, and then a decision about the reason why they end.

    crc | metadata | (snapshot{} | hard state) | entries, hard states, snapshots ... | zeros

There are three cases:
  * clean: a zero length, and only zeros up to the end of the file;
  * torn: a crash interrupted the last write, in the last segment. Either the file ends inside a record, or 512-byte
    sectors are all zeros and no record after them belongs to a later write (`frames`). The rest of such a record must
    agree with its length: otherwise a damaged length field could turn many good records into one "torn record". The
    write was not synced and so never acknowledged, and the log may continue without it;
  * damaged: everything else raises LogRefused with file and offset. A shorter log would lose acknowledged writes.

The file is read in pieces. A length from it is checked before anything is allocated.

Upstream: server/wal/decoder.go, which treats every wrong checksum with a sector of zeros as torn.
"""

import struct
from collections.abc import Iterator
from typing import Final

import google_crc32c

from etcdkit.base.invariant import LogRefused
from etcdkit.base.varint import decode_varint, encode_low_groups
from etcdkit.storage.wal.file_bytes import PIECE_BYTES, Readable, has_only_zeros
from etcdkit.storage.wal.frames import (
    RECORD_HEAD_BYTES_MAX,
    Frame,
    has_later_write,
    read_frame,
    read_length,
    split_record,
)
from etcdkit.storage.wal.record import (
    CRC,
    DATA_TYPES,
    FRAME_HEAD_BYTES,
    LAST_OF_WRITE,
    LENGTH_MASK,
    MARKS_SHIFT,
    METADATA,
    PAD_MASK,
    PAD_TOP_BYTE,
    PADDING,
    SHORT_VARINTS,
    TYPE_NAMES,
    next_write_number,
)

# A disk writes a sector completely or not at all.
SECTOR_BYTES: Final = 512
# A kill during a write leaves a record that ends in zeros. A complete put does not: its header follows its value.
_UNWRITTEN_END: Final = bytes(4096)

# The polynomial of CRC32C, lowest power first.
_CASTAGNOLI: Final = 0x82F63B78

_LENGTH: Final = struct.Struct("<Q")


class Segment:
    """The records of one segment file, read once, in order.

    `chain_crc` is the running checksum at the end of the previous segment, or None if this is the first one read. After
    `records()` is exhausted, `end` is the offset after the last good record, `crc` the running checksum there, and
    `is_torn` says whether the last segment must be repaired.
    """

    __slots__ = ("data", "name", "crc", "end", "is_last", "is_torn", "_chain_crc", "_last_flags")

    def __init__(self, data: Readable, name: str, *, chain_crc: int | None, is_last: bool) -> None:
        self.data = data
        self.name = name
        self.is_last = is_last
        self.crc = 0
        self.end = 0
        self.is_torn = False
        self._chain_crc = chain_crc
        self._last_flags = 0  # the top byte of the last good record's length field

    def records(self) -> Iterator[tuple[int, bytes, int]]:
        """Yield (type, data, offset after the data) of every record except the crc record at the head."""
        self.end = self._read_head()
        while True:
            while (frame := self._read_next()) is not None:  # this record may be larger than a piece
                self.crc, self._last_flags = frame.crc, frame.marks << MARKS_SHIFT
                yield frame.type, frame.payload or b"", frame.payload_end
                yield from self._read_piece(frame.end)
            try:
                self._judge_end()
                return
            except LogRefused:
                if self._read_next() is None:  # otherwise a running member has appended to the file meanwhile
                    raise

    def _read_next(self) -> Frame | None:
        """Return the record at `self.end`, if it is good."""
        frame = read_frame(self.data, self.end)
        if frame is None or frame.payload is None or google_crc32c.extend(self.crc, frame.payload) != frame.crc:
            return None
        return frame

    def _read_piece(self, offset: int) -> Iterator[tuple[int, bytes, int]]:
        """Yield the good records that are completely inside the piece at `offset`."""
        data = self.data[offset : offset + PIECE_BYTES]
        size = len(data)
        unpack = _LENGTH.unpack_from
        extend = google_crc32c.extend
        position = 0
        crc = self.crc
        while True:
            self.end = offset + position
            if position + FRAME_HEAD_BYTES > size:
                break
            length = unpack(data, position)[0]
            flags = length >> 56
            length &= LENGTH_MASK
            start = position + FRAME_HEAD_BYTES
            end = start + length
            position = end + 7 & ~7
            if not length or position > size or flags & PAD_MASK != PAD_TOP_BYTE[length & 7]:
                break
            # Fast path: nearly every record has a checksum of five bytes and a size of one or two, so build the
            # expected head and compare. All other records go through split_record.
            payload_size = length - 10 if length <= 137 else length - 11
            if 0 < payload_size < 16384:
                payload = data[end - payload_size : end]
                next_crc = extend(crc, payload)
                if (
                    data[start + 1] in DATA_TYPES
                    and data[start : end - payload_size]
                    == b"\x08%c\x10%b%b%b\x1a%b"
                    % (
                        data[start + 1],
                        encode_low_groups(next_crc),
                        encode_low_groups(next_crc >> 14),
                        SHORT_VARINTS[next_crc >> 28],
                        SHORT_VARINTS[payload_size],
                    )
                    and data[end:position] == PADDING[length & 7]
                ):
                    self.crc = crc = next_crc
                    self._last_flags = flags
                    yield data[start + 1], payload, offset + end
                    continue
            record_crc, record_type, slow_payload = split_record(data, start, length)
            if slow_payload is None:
                break
            next_crc = extend(crc, slow_payload)
            if next_crc != record_crc:
                break
            self.crc = crc = next_crc
            self._last_flags = flags
            yield record_type, slow_payload, offset + end

    def _read_head(self) -> int:
        """Read the crc record, which holds the checksum to continue from; return the offset after it."""
        head = read_frame(self.data, 0)
        if head is None or head.type != CRC:
            raise self.error(0, "it does not begin with a crc record")
        if self._chain_crc is not None and head.crc != self._chain_crc:
            raise self.error(
                0, f"crc mismatch: it continues {head.crc:08x}, the one before ends with {self._chain_crc:08x}"
            )
        self.crc = head.crc
        metadata = read_frame(self.data, head.end)
        if metadata is None or metadata.type != METADATA:
            raise self.error(head.end, "there is no metadata record at its head")
        return head.end

    @property
    def marks(self) -> int:
        """Return the marks of the last good record."""
        return (self._last_flags & ~PAD_MASK) >> MARKS_SHIFT

    def _judge_end(self) -> None:
        """Decide why reading stopped at `self.end`: a clean end, a torn write, or damage, which is raised."""
        data, position = self.data, self.end
        if any(data[position : position + FRAME_HEAD_BYTES]):
            reason = self._find_fault(position)
            behind = self._find_torn_end(position)
        else:
            if has_only_zeros(data, position):
                return
            reason = "a zero length is followed by other things than zeros"
            behind = None if any(data[position : _next_sector(position + 1)]) else position
        if not self.is_last:
            raise self.error(position, reason + ", and it is not the last segment")
        if behind is None:
            raise self.error(position, reason)
        if self._has_later_write(position, behind):
            raise self.error(position, reason + ", and later writes follow")
        self.is_torn = True

    def _has_later_write(self, position: int, behind: int) -> bool:
        """Return whether a record at or after `behind` was written after the sync of the damaged one at `position`."""
        data = self.data
        if behind >= len(data):
            return False
        length, marks, _ = read_length(data, position)
        if not length:
            return has_later_write(data, behind, (0, next_write_number(self.marks)))
        if marks & LAST_OF_WRITE:
            return not has_only_zeros(data, behind)
        return has_later_write(data, behind, (marks,))

    def _find_fault(self, position: int) -> str:
        data = self.data
        if position + FRAME_HEAD_BYTES > len(data):
            return "the file ends in a length field"
        length, _, is_padded_well = read_length(data, position)
        start = position + FRAME_HEAD_BYTES
        if start + length > len(data):
            return f"unexpected end of file: the record has {length} bytes, {len(data) - start} are left"
        if not is_padded_well:
            return f"malformed length field {data[position : position + FRAME_HEAD_BYTES][::-1].hex()}"
        record_crc, record_type, payload = split_record(data, start, length)
        if payload is None:
            return "malformed record"
        crc = google_crc32c.extend(self.crc, payload)
        return f"crc mismatch in a record ({TYPE_NAMES[record_type]}): {record_crc:08x} is stored, {crc:08x} computed"

    def _find_torn_end(self, position: int) -> int | None:
        """Return the end of the frame at `position`, or None if its damage is not what a crash leaves."""
        data = self.data
        size = len(data)
        if position + FRAME_HEAD_BYTES > size:
            return size
        length, _, is_padded_well = read_length(data, position)
        if not is_padded_well:
            return None
        start = position + FRAME_HEAD_BYTES
        frame_end = start + length + 7 & ~7
        hole = _find_zero_sector(data, start, min(frame_end, size))
        visible_end = min(start + RECORD_HEAD_BYTES_MAX, size if hole is None else hole)
        if not _agrees(data[start:visible_end], length):
            return None
        if frame_end > size:
            return size
        # Padding is written as zeros, and a lost sector reads as zeros.
        if hole is None or any(data[start + length : frame_end]):
            return None
        # The data itself may contain a sector of zeros. If one flipped bit elsewhere explains the wrong checksum, the
        # record was complete: that is damage. In a record of 1 MB, some bit explains one of 500 checksums by chance.
        record_crc, _, payload = split_record(data, start, length)
        if payload is not None and not payload.endswith(_UNWRITTEN_END):
            distance = _find_flip(google_crc32c.extend(self.crc, payload) ^ record_crc, len(payload))
            if distance == 0 or (distance is not None and not self._is_lost(start + length - distance)):
                return None
        return frame_end

    def _is_lost(self, position: int) -> bool:
        """Return whether the sector of this byte is all zeros."""
        sector = position // SECTOR_BYTES * SECTOR_BYTES
        return not any(self.data[sector : sector + SECTOR_BYTES])

    def error(self, position: int, reason: str) -> LogRefused:
        return LogRefused(f"wal: {self.name} is corrupt at offset {position}: {reason}")


def _next_sector(position: int) -> int:
    """Return the beginning of the first sector at or after `position`."""
    return -(-position // SECTOR_BYTES) * SECTOR_BYTES


def _find_zero_sector(data: Readable, start: int, end: int) -> int | None:
    """Return the offset of the first all-zero sector that begins in [start, end); sectors are aligned to the file."""
    for sector in range(_next_sector(start), end, SECTOR_BYTES):
        if not any(data[sector : sector + SECTOR_BYTES]):
            return sector
    return None


def _agrees(visible: bytes, length: int) -> bool:
    """Return whether `visible` can be the first bytes of a record of `length` bytes.

    A frame holds its length twice: in its head, and as the size of the data inside. This tells a torn record from one
    that seems to reach past the end because a bit of its length flipped.
    """
    try:
        if visible[0] != 0x08 or visible[1] not in TYPE_NAMES or visible[2] != 0x10:
            return False
        _, position = decode_varint(visible, 3)
        if position == length:
            return True
        if visible[position] != 0x1A:
            return False
        size, position = decode_varint(visible, position + 1)
    except IndexError:
        return True
    except ValueError:
        # Either the number is cut off, which is valid, or it has more than ten bytes, which is not.
        return len(visible) < RECORD_HEAD_BYTES_MAX
    return position + size == length


def _find_flip(difference: int, size: int) -> int | None:
    """Return how many bytes before the end of `size` bytes one flipped bit explains this difference of checksums.

    0: in the checksum itself; None: no single bit does. CRC is linear: the effect of a flipped bit depends only on its
    distance from the end.
    """
    if not difference & difference - 1:
        return 0
    effect = _CASTAGNOLI
    for bit in range(8 * size):
        if effect == difference:
            return 1 + bit // 8
        effect = effect >> 1 ^ (_CASTAGNOLI if effect & 1 else 0)
    return None
