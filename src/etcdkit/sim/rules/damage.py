"""What a restart would make of a damaged WAL. Few crashes tear a record, so this damages copies, just before a sync.

Rules
  * A power cut may lose any unsynced sectors. The log must then be readable, and have all synced records.
  * A flipped bit in the synced part is refused, or changes no record. It never makes the log shorter.
  * So does a lost sector, if two later writes follow it.
"""

from __future__ import annotations

import random
from copy import deepcopy
from typing import Final

from etcdkit.base.invariant import InvariantError, LogRefused
from etcdkit.sim.segment_file import SegmentFile
from etcdkit.storage.wal.segment import SECTOR_BYTES, Segment

# Larger ones take too long.
SEGMENT_BYTES_MAX: Final = 32 * 1024
FLIPS: Final = 3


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
    try:
        found = _read([*before, bytes(torn.data)])
    except LogRefused as error:
        raise InvariantError(f"a power cut would leave a WAL that is refused: {error}") from None
    if len(found) < len(synced) or found != records[: len(found)]:
        raise InvariantError(f"a power cut would leave {len(found)} records, and {len(synced)} were synced")
    for flips_left in range(FLIPS, -1, -1):
        number = rng.randrange(len(whole))
        data = bytearray(whole[number])
        position = rng.randrange(len(data) if number < len(before) else synced_end)
        sector = position - position % SECTOR_BYTES
        if flips_left:
            data[position] ^= 1 << rng.randrange(8)
        elif number < len(before) or sector + SECTOR_BYTES <= last.last_synced_start < synced_end:
            data[sector : sector + SECTOR_BYTES] = bytes(min(SECTOR_BYTES, len(data) - sector))
        _check_refused([*whole[:number], bytes(data), *whole[number + 1 :]], records, f"byte {position}")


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
    return records
