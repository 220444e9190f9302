"""What a power cut takes of the last write is given up; what was synced is not."""

import itertools

import pytest

from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.storage.wal.frames import Frame, read_frame
from etcdkit.storage.wal.record import ENTRY, LAST_OF_WRITE
from etcdkit.storage.wal.segment import SECTOR_BYTES
from tests.support.storage.logs import BuiltLog, build_log, read_bytes, without_marks
from tests.unit.storage.wal.refusal import is_refused

ACKNOWLEDGED = 3
BATCH = 30


def log_with_batch(*, by_etcd: bool) -> tuple[BuiltLog, int, int]:
    """Return a log whose last write has several sectors, and where that write begins and ends."""
    log = build_log([10] * ACKNOWLEDGED)
    begin = len(log.data)
    entries = [Entry(1, ACKNOWLEDGED + number, 0, b"v" * 100) for number in range(1, BATCH + 1)]
    log.data += log.encoder.encode(entries, HardState(1, 0x1234_5678_9ABC, ACKNOWLEDGED)).data
    log.entries += entries
    if by_etcd:
        log.data = without_marks(log.data)
    return log, begin, len(log.data)


def lose(data: bytearray, sectors: tuple[int, ...], begin: int, end: int) -> bytes:
    """Return what the disk has where these sectors still hold what was there before the write at [begin, end)."""
    damaged = bytearray(data.ljust(4 * len(data), b"\0"))
    for sector in sectors:
        first, last = max(sector * SECTOR_BYTES, begin), min((sector + 1) * SECTOR_BYTES, end)
        damaged[first:last] = bytes(last - first)
    return bytes(damaged)


@pytest.mark.parametrize("by_etcd", [False, True])
def test_the_last_write_may_lose_any_of_its_sectors(by_etcd: bool) -> None:
    log, begin, end = log_with_batch(by_etcd=by_etcd)
    sectors = range(begin // SECTOR_BYTES, end // SECTOR_BYTES + 1)
    assert len(sectors) > 7
    for count in range(1, 4):
        for lost in itertools.combinations(sectors, count):
            entries = read_bytes(lose(log.data, lost, begin, end)).contents.entries
            assert len(entries) >= ACKNOWLEDGED and entries == log.entries[: len(entries)], lost


@pytest.mark.parametrize("by_etcd", [False, True])
def test_a_hole_is_refused_as_soon_as_anything_was_written_after_it(by_etcd: bool) -> None:
    log, begin, end = log_with_batch(by_etcd=by_etcd)
    later = log.encoder.encode([Entry(1, len(log.entries) + 1, 0, b"later")], None).data
    log.data += without_marks(later) if by_etcd else later
    for sector in range(begin // SECTOR_BYTES, end // SECTOR_BYTES):
        assert is_refused(lose(log.data, (sector,), begin, end)), sector


def test_a_commit_that_was_not_synced_may_be_lost_with_the_write_after_it() -> None:
    log = build_log([200, 200])
    log.add_entry(Entry(1, 3, 0, b"x" * (2 * SECTOR_BYTES - len(log.data) - 60)))
    begin = len(log.data)
    assert 2 * SECTOR_BYTES - 48 < begin < 2 * SECTOR_BYTES
    log.add_state(HardState(1, 0x1234_5678_9ABC, 3))
    log.add_entry(Entry(1, 4, 0, b"y" * 600))
    log.add_entry(Entry(1, 5, 0, b"z"))
    whole = bytes(log.data)
    assert len(read_bytes(lose(log.data[: log.points[-2][0]], (1, 2), begin, len(whole))).contents.entries) == 3
    assert is_refused(lose(log.data, (1, 2), begin, log.points[-2][0]))


def test_a_frame_is_read_only_where_it_is_whole() -> None:
    log = build_log([5])
    position = log.points[0][0]
    frame = read_frame(bytes(log.data), position)
    assert isinstance(frame, Frame) and frame.type == ENTRY and frame.marks & LAST_OF_WRITE
    assert read_frame(bytes(log.data[: frame.end - 1]), position) is None
    assert read_frame(bytes(log.data), position + 8) is None
