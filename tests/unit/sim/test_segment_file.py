"""Sectors: what was synced stays, what was not may go, in any order."""

import random

from etcdkit.storage.wal.names import SegmentName
from etcdkit.storage.wal.record import ENTRY, encode_frame
from sim.world.segment_file import SegmentFile

SECTOR = 512


def make_file() -> SegmentFile:
    """Four sectors: the first is synced, two writes follow it."""
    file = SegmentFile(SegmentName(0, 0), 4 * SECTOR)
    file.write(0, b"a" * SECTOR)
    file.sync()
    file.write(SECTOR, b"b" * (SECTOR + 100))
    file.write(2 * SECTOR + 100, b"c" * 600)
    return file


def outcomes() -> set[bytes]:
    """Return what is found after power cuts: for each sector its first and last byte."""
    found = set()
    for seed in range(200):
        file = make_file()
        file.lose_power(random.Random(seed))
        assert file.is_synced and len(file.data) == 4 * SECTOR
        found.add(b"".join([file.data[at : at + 1] + file.data[at + 511 : at + 512] for at in range(0, 2048, SECTOR)]))
    return found


def test_any_sector_may_go_and_each_has_one_of_its_versions() -> None:
    seconds, thirds, fourths = (b"bb", b"\0\0"), (b"bc", b"b\0", b"\0\0"), (b"c\0", b"\0\0")
    assert outcomes() == {b"aa" + s + t + f for s in seconds for t in thirds for f in fourths}


def test_a_file_that_was_cut_grows_again_and_the_power_may_take_that() -> None:
    found = set()
    for seed in range(50):
        file = make_file()
        file.truncate(SECTOR + 8)
        file.write(SECTOR + 8, b"d" * 8)
        assert file.data[SECTOR:] == b"b" * 8 + b"d" * 8 and not file.is_synced

        file.lose_power(random.Random(seed))
        found.add(bytes(file.data[SECTOR:]))
    assert found == {b"b" * 8, b"b" * 8 + b"\0" * 8, b"b" * 8 + b"d" * 8}


def test_a_power_cut_can_end_a_write_at_any_record():
    frames = [encode_frame(ENTRY, 0, bytes([1]) * size) for size in (3, 700, 20)]
    kept = set()
    for seed in range(30):
        segment = SegmentFile(SegmentName(0, 0), 2048)
        segment.write(0, frames[0])
        segment.sync()
        segment.write(len(frames[0]), b"".join(frames))
        segment.cut_between_records(random.Random(seed))
        kept.add(bytes(segment.data))

    assert kept == {b"".join([frames[0], *frames[:count]]).ljust(2048, b"\0") for count in range(3)}
