"""The frame of a WAL record, and checks for what its checksum does not cover.

    | 8 bytes LE: length, top byte 0x80 + pad where padded, + marks | 08 type | 10 crc | 1a size data | 0-7 zeros |

`crc` is a CRC32-Castagnoli over all data since the log began: each record's is seeded with that of the record before.
It covers only `data`, not length, type, padding and the fields' tags. These are checked otherwise:
  * the length must fit the size of the data inside, and its top byte must fit the length;
  * the tags, their order and the padding must be exactly those that every etcd writes;
  * the type must be known, and the data must have exactly its format (decoders below). An entry read as a hard state
    has a field too many, or term 0; a hard state read as an entry has an impossible type, or no data;
  * each record must continue the records before it (`replay`).

Marks are an addition of ours: four bits of the top byte that etcd leaves zero and ignores. They tell a write that a
power failure interrupted from one that was synced (see `frames`):
  * three bits number the write, from 1 to 7 and then again from 1. The number increases only after a sync, so
    everything before the first record of a number was durable when that record was written. 0: written by Go's etcd;
  * one bit says that the record is the last of its number.

Upstream: server/wal/encoder.go, server/wal/walpb.
"""

from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.varint import LAST_GROUPS, decode_varint, encode_varint
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE_V2, ENTRY_NORMAL, ConfState, Entry, HardState

METADATA: Final = 1
ENTRY: Final = 2
STATE: Final = 3
CRC: Final = 4
SNAPSHOT: Final = 5

TYPE_NAMES: Final = frozendict(
    {METADATA: "metadata", ENTRY: "entry", STATE: "hard state", CRC: "crc", SNAPSHOT: "snapshot"}
)
# All but crc records carry data.
DATA_TYPES: Final = frozenset((METADATA, ENTRY, STATE, SNAPSHOT))

FRAME_HEAD_BYTES: Final = 8
LENGTH_MASK: Final = (1 << 56) - 1
WRITE_NUMBER: Final = 7  # the marks that hold the number: 1 to 7
LAST_OF_WRITE: Final = 8
MARKS_SHIFT: Final = 3  # position of the marks in the top byte
PAD_MASK: Final = 0x87  # the other bits of the top byte
# Indexed by length % 8: the length field's top byte without marks, and the padding itself.
PAD_TOP_BYTE: Final = [0] + [0x80 | 8 - n for n in range(1, 8)]
# Indexed by marks * 8 + length % 8: the whole top byte.
_TOP_BYTES: Final = [bytes([top | marks << MARKS_SHIFT]) for marks in range(16) for top in PAD_TOP_BYTE]
PADDING: Final = [b"\0" * (-n % 8) for n in range(8)]

# The varints of one and two bytes. The table replaces a function call per number on hot paths.
SHORT_VARINTS: Final = LAST_GROUPS


class MalformedRecord(Exception):
    """These bytes are not a valid record. The reader adds the position to the text."""


class WalSnapshot:
    """The WAL's record that a snapshot exists at this point of the log. Since 3.5 it has the configuration."""

    __slots__ = ("index", "term", "conf_state")

    def __init__(self, index: int = 0, term: int = 0, conf_state: ConfState | None = None) -> None:
        self.index = index
        self.term = term
        self.conf_state = conf_state

    def __repr__(self) -> str:
        return f"WalSnapshot(index={self.index}, term={self.term}, conf_state={self.conf_state})"

    def __eq__(self, other: object) -> bool:
        """Compare only index and term: 3.4 and older do not record conf_state."""
        return isinstance(other, WalSnapshot) and (self.index, self.term) == (other.index, other.term)

    __hash__ = None  # type: ignore[assignment]

    def encode(self) -> bytes:
        head = b"\x08" + encode_varint(self.index) + b"\x10" + encode_varint(self.term)
        if self.conf_state is None:
            return head
        conf_state = self.conf_state.to_pb().SerializeToString()
        return head + b"\x1a" + encode_varint(len(conf_state)) + conf_state


def next_write_number(marks: int) -> int:
    """Return the write number for the record that follows one with these marks."""
    number = marks & WRITE_NUMBER
    return number % 7 + 1 if marks & LAST_OF_WRITE else number or 1


def encode_frame(record_type: int, crc: int, data: bytes | None, marks: int = 0) -> bytes:
    """Return one record in its frame; `crc` already covers `data`."""
    parts: list[bytes] = []
    add_frame(parts, record_type, crc, data, marks)
    return b"".join(parts)


def add_frame(parts: list[bytes], record_type: int, crc: int, data: bytes | None, marks: int) -> None:
    """The same in parts, so that large data is not copied."""
    if data is None:
        data, fields = b"", b"\x08%b\x10%b" % (SHORT_VARINTS[record_type], _encode_crc(crc))
    else:
        fields = b"\x08%b\x10%b\x1a%b" % (SHORT_VARINTS[record_type], _encode_crc(crc), encode_varint(len(data)))
    length = len(fields) + len(data)
    parts.append(b"%b%b%b" % (length.to_bytes(7, "little"), _TOP_BYTES[marks * 8 + (length & 7)], fields))
    parts.append(data)
    parts.append(PADDING[length & 7])


def _encode_crc(crc: int) -> bytes:
    """Return its varint. Most have five bytes, which `encode_varint` would join from three parts."""
    if crc < 1 << 28:
        return encode_varint(crc)
    low = (crc & 0x7F) | (crc << 1 & 0x7F00) | (crc << 2 & 0x7F_0000) | (crc << 3 & 0x7F00_0000)
    return (crc >> 28 << 32 | low | 0x8080_8080).to_bytes(5, "little")


def decode_entry(data: bytes) -> Entry:
    """Return the entry in `data`, which must hold nothing else. Raise MalformedRecord."""
    try:
        # etcd 3.7 leaves out the type of a normal entry.
        entry_type = ENTRY_NORMAL
        position = 0
        if data[0] == 0x08:
            entry_type = data[1]
            position = 2
        if data[position] != 0x10 or entry_type > ENTRY_CONF_CHANGE_V2:
            raise MalformedRecord("entry is malformed or of unknown type")
        term = data[position + 1]
        if term > 127:
            term, position = decode_varint(data, position + 1)
        else:
            position += 2
        if data[position] != 0x18:
            raise MalformedRecord("entry is malformed")
        index, position = decode_varint(data, position + 1)
        # The size field of most payloads has one or two bytes: guess it from the remaining length, and compare.
        size = len(data) - position - 2
        if size > 127:
            size -= 1
        if 0 < size < 16384 and data[position:-size] == b'"' + SHORT_VARINTS[size]:
            payload = data[-size:]
        else:
            payload = _decode_last_bytes(data, position, 0x22) if position != len(data) else b""
    except (IndexError, ValueError) as error:
        raise MalformedRecord("entry is malformed") from error
    if not term or not index:
        raise MalformedRecord(f"entry has term {term} and index {index}")
    if entry_type != ENTRY_NORMAL and not payload:
        raise MalformedRecord(f"entry {index} changes the configuration, but has no data")
    return Entry(term, index, entry_type, payload)


def decode_hard_state(data: bytes) -> HardState:
    """Return the hard state in `data`, which must hold nothing else. Raise MalformedRecord."""
    term, vote, commit = _decode_numbers(data, b"\x08\x10\x18", "hard state")
    if not term:
        raise MalformedRecord("hard state has term 0")
    return HardState(term, vote, commit)


def decode_snapshot(data: bytes) -> WalSnapshot:
    """Return the snapshot record in `data`, which must hold nothing else. Raise MalformedRecord."""
    try:
        index, position = decode_varint(data, 1)
        term, end = decode_varint(data, position + 1)
        if data[0] != 0x08 or data[position] != 0x10:
            raise MalformedRecord("snapshot record is malformed")
        if end == len(data):
            return WalSnapshot(index, term)
        conf_state = raft_pb2.ConfState.FromString(_decode_last_bytes(data, end, 0x1A))
    except (IndexError, ValueError, DecodeError) as error:
        raise MalformedRecord("snapshot record is malformed") from error
    return WalSnapshot(index, term, ConfState.from_pb(conf_state))


def _decode_numbers(data: bytes, tags: bytes, what: str) -> list[int]:
    """Return the numbers of a message that has exactly these varint fields, in this order."""
    numbers: list[int] = []
    position = 0
    try:
        for tag in tags:
            if data[position] != tag:
                raise MalformedRecord(f"{what} is malformed")
            number, position = decode_varint(data, position + 1)
            numbers.append(number)
    except (IndexError, ValueError) as error:
        raise MalformedRecord(f"{what} is malformed") from error
    if position != len(data):
        raise MalformedRecord(f"{what} has unknown fields")
    return numbers


def _decode_last_bytes(data: bytes, position: int, tag: int) -> bytes:
    """Return the value of a bytes field that must be the rest of the message."""
    if data[position] != tag:
        raise MalformedRecord(f"unknown field with tag {data[position]:#04x}")
    size, position = decode_varint(data, position + 1)
    if position + size != len(data):
        raise MalformedRecord(f"bytes field says {size}, {len(data) - position} are left")
    return data[position:]
