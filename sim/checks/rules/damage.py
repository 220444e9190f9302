"""What a restart would make of a damaged WAL. Few crashes tear a record, so this damages copies, just before a sync.

Rules
  * A power cut may lose any unsynced sectors. The log must then be readable, and have all synced records.
  * A flipped bit in the synced part is refused, or changes no record. It never makes the log shorter.
  * So does a lost sector, if two later writes follow it.
  * What follows the last good record is zeros, or is reported as torn: otherwise it would stay behind the next write.

`check_last_write` aims at the last two writes of a log of its own, whose values have sectors of zeros, as lost ones do.
  * The file may end at any byte of the last write. Or its sectors are lost from any one on.
  * A flipped bit is refused there, too. So is a lost sector of the write before.
  * An entry whose bytes change after the log was read is refused when it is used.
"""

import random
from copy import deepcopy
from typing import Final

from etcdkit.base.invariant import InvariantError, LogRefused
from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.storage.wal.encoder import Encoder
from etcdkit.storage.wal.reader import SegmentBytes, replay_segments
from etcdkit.storage.wal.record import WalSnapshot
from etcdkit.storage.wal.segment import SECTOR_BYTES, Segment
from sim.world.clock import as_any
from sim.world.segment_file import SegmentFile

# Larger ones take too long.
SEGMENT_BYTES_MAX: Final = 32 * 1024
FLIPS: Final = 3
# A record's length field, type, checksum and size.
RECORD_HEAD_BYTES: Final = 20


def check_damage(segments: list[SegmentFile], rng: random.Random) -> None:
    """Raise InvariantError. The last segment has a write that is not synced yet."""
    *older, last = segments[-2:]
    if last.is_synced or any(len(each.data) > SEGMENT_BYTES_MAX for each in segments[-2:]):
        return
    before, synced_end = [bytes(each.data) for each in older], last.synced_end
    whole = [*before, bytes(last.data)]
    records, synced = _read(whole), _read([*before, whole[-1][:synced_end]])
    torn = deepcopy(last)
    torn.lose_power(rng)
    _check_readable([*before, bytes(torn.data)], records, len(synced))
    for flips_left in range(FLIPS, -1, -1):
        number = rng.randrange(len(whole))
        data = bytearray(whole[number])
        position = rng.randrange(len(data) if number < len(before) else synced_end)
        sector = position - position % SECTOR_BYTES
        if flips_left:
            data[position] ^= 1 << rng.randrange(8)
        elif number < len(before) or sector + SECTOR_BYTES <= last.last_write_start < synced_end:
            data[sector : sector + SECTOR_BYTES] = bytes(min(SECTOR_BYTES, len(data) - sector))
        _check_refused([*whole[:number], bytes(data), *whole[number + 1 :]], records, f"byte {position}")


def check_last_write(rng: random.Random) -> None:
    """Raise InvariantError."""
    encoder = Encoder(b"metadata", segment_bytes=1 << 30)
    data = encoder.encode_segment_head() + encoder.encode_snapshot(WalSnapshot()).data
    starts, counts = [], []
    for _ in range(2):
        starts.append(len(data))
        counts.append(len(_read([data])))
        indexes = range(encoder.last_index + 1, encoder.last_index + rng.choice((2, 3)))
        entries = [Entry(1, index, 0, _choose_value(rng)) for index in indexes]
        data += encoder.encode(entries, rng.choice((None, HardState(1, 0, 0)))).data
    previous, last = starts
    records, spare = _read([data]), bytes(rng.choice((0, 4, SECTOR_BYTES)))
    for end in (last + rng.randrange(RECORD_HEAD_BYTES), rng.randrange(last, len(data)), len(data) - rng.randrange(9)):
        _check_readable([data[:end]], records, counts[-1])
    if sectors := _list_sectors(last, len(data)):
        _check_readable([data[: rng.choice(sectors)].ljust(len(data), b"\0") + spare], records, counts[-1])
    in_head, in_padding = last + rng.randrange(RECORD_HEAD_BYTES), len(data) - rng.randrange(1, 8)
    for position in (in_head, in_padding, rng.randrange(last, len(data)), rng.randrange(previous)):
        _check_refused([_flip(data, position, rng) + spare], records, f"byte {position}")
    if sectors := _list_sectors(previous, last - SECTOR_BYTES):
        lost = rng.choice(sectors)
        _check_refused([data[:lost] + bytes(SECTOR_BYTES) + data[lost + SECTOR_BYTES :]], records, f"sector {lost}")
    _check_late_damage(data, rng)


def _choose_value(rng: random.Random) -> bytes:
    """Its ends have many set bits: a flip that clears the only one of a sector cannot be told from a lost sector."""
    end = b"\xff" * 32
    return end + rng.choice((b"v" * rng.randrange(80), b"v" * 1024, bytes(1024), bytes(1024))) + end


def _list_sectors(start: int, end: int) -> range:
    """Return the offsets of the sectors that begin in [start, end)."""
    return range(start + -start % SECTOR_BYTES, end, SECTOR_BYTES)


def _flip(data: bytes, position: int, rng: random.Random) -> bytes:
    return data[:position] + bytes([data[position] ^ 1 << rng.randrange(8)]) + data[position + 1 :]


def _check_late_damage(data: bytes, rng: random.Random) -> None:
    file = _ChangingFile(data)
    entries = replay_segments(WalSnapshot(), [SegmentBytes("segment", 0, as_any(file))], 1).contents.entries
    file.data = _flip(data, data.rindex(entries[-1].data), rng)
    try:
        entry = entries[-1]
    except LogRefused:
        return
    raise InvariantError(f"entry {entry.index} is used, although its file has changed")


class _ChangingFile:
    """The bytes of a file that may change while it is open."""

    def __init__(self, data: bytes) -> None:
        self.data = data

    def __len__(self) -> int:
        return len(self.data)

    def __getitem__(self, part: slice) -> bytes:
        return self.data[part]


def _check_readable(torn: list[bytes], records: list[bytes], synced_count: int) -> None:
    try:
        found = _read(torn)
    except LogRefused as error:
        raise InvariantError(f"a power cut would leave a WAL that is refused: {error}") from None
    if len(found) < synced_count or found != records[: len(found)]:
        raise InvariantError(f"a power cut would leave {len(found)} records, and {synced_count} were synced")


def _check_refused(damaged: list[bytes], records: list[bytes], where: str) -> None:
    try:
        found = _read(damaged)
    except LogRefused:
        return
    if found != records:
        raise InvariantError(f"a WAL with damage at {where} would be read as {len(found)} of {len(records)} records")


def _read(segments: list[bytes]) -> list[bytes]:
    records: list[bytes] = []
    crc = None
    for number, data in enumerate(segments, 1):
        segment = Segment(data, f"segment {number}", chain_crc=crc, is_last=number == len(segments))
        records += [payload for _, payload, _ in segment.records()]
        crc = segment.crc
        if not segment.is_torn and data.count(0, segment.end) < len(data) - segment.end:
            raise InvariantError(f"a WAL has data after its last record at {segment.end}, and would not be repaired")
    return records
